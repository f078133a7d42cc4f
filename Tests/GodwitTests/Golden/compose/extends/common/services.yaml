services:
  worker:
    extends: {file: deeper/root.yaml, service: root}
    command: [work, --fast]
    env_file: worker.env
    environment: {QUEUE: "${QUEUE}", DROPPED: "1"}
    volumes: ["./scripts:/data:ro", "${SCRIPTS:-./scripts}:/scripts:ro"]
  unused:
    image: nothing
