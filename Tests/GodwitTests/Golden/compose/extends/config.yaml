name: extends
services:
  base:
    command:
      - sleep
      - "1"
    environment:
      KEPT: 'yes'
      LEVEL: base
    image: busybox
    volumes:
      - type: bind
        source: ./site
        target: /site
        read_only: true
        bind: {}
  web:
    command:
      - sleep
      - "1"
    environment:
      KEPT: 'yes'
      LEVEL: web
    image: busybox
    ports:
      - mode: ingress
        target: 80
        published: "8080"
        protocol: tcp
    volumes:
      - type: bind
        source: ./site
        target: /site
        read_only: true
        bind: {}
  worker:
    build:
      context: common/deeper/image
    command:
      - work
      - --fast
    environment:
      BOTH: top
      FROM_COMMON: common
      FROM_TOP: top
      QUEUE: fast
    volumes:
      - type: bind
        source: ./site
        target: /data
        read_only: true
        bind: {}
      - type: bind
        source: common/scripts
        target: /scripts
        read_only: true
        bind: {}
