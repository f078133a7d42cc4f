name: ignored
include: [../shared.yaml]
services:
  db:
    image: "postgres:${TAG}"
    environment: ["DB_NAME=${DB_NAME}", "SHARED=${SHARED}", PASSED]
    volumes: ["data:/var/lib/postgresql/data", "./init:/docker-entrypoint-initdb.d:ro"]
  migrate:
    build: {target: last}
    command: [migrate]
volumes:
  data:
