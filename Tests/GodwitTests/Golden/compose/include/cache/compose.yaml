include: [../shared.yaml]
services:
  cache:
    image: "redis:${TAG}"
    volumes: ["./init:/init:ro"]
