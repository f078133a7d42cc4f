services:
  base:
    image: busybox
    environment: [LEVEL=base, KEPT=yes]
    command: [sleep, "1"]
    volumes: ["./site:/site:ro"]
  web:
    extends: base
    environment: {LEVEL: web}
    ports: ["8080:80"]
  worker:
    extends: {file: "${COMMON:-common}/services.yaml", service: worker}
    env_file: worker.env
    environment:
      DROPPED: !reset null
    volumes: ["./site:/data:ro"]
