# A web page, and a second service that keeps the number of its visits in a volume.
stack: visits
volumes: [{name: data, size: 100MiB}]
services:
  - service: counter
    image: python:3.12-slim
    command: [python, /counter.py]
    files: [{from: counter.py, to: /counter.py}]
    port: 8000
    volumes: [{name: data, to: /data}]
  - service: web
    image: python:3.12-slim
    command: [python, /web.py]
    files: [{from: web.py, to: /web.py}]
    port: 8000
    after: [counter]
