include:
  - db/compose.yaml
  - path: [cache/compose.yaml, cache/small.yaml]
    project_directory: db
    env_file: cache/cache.env
services:
  web:
    image: "nginx:${TAG:-web}"
    environment: {DB_NAME: "${DB_NAME:-unset}"}
    depends_on: [db, cache]
