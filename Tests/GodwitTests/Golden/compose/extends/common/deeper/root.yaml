services:
  root:
    build: ./image
    command: [idle]
