name: include
services:
  cache:
    command:
      - redis-server
      - --maxmemory
      - 1mb
    image: redis:7
    volumes:
      - type: bind
        source: db/init
        target: /init
        read_only: true
        bind: {}
  db:
    environment:
      DB_NAME: shop
      EXTRA: unset
      PASSED: 'on'
      SHARED: top
    image: postgres:16
    volumes:
      - type: volume
        source: data
        target: /var/lib/postgresql/data
        volume: {}
      - type: bind
        source: db/init
        target: /docker-entrypoint-initdb.d
        read_only: true
        bind: {}
  log:
    command:
      - syslogd
      - -n
    image: busybox
    ports:
      - mode: ingress
        target: 514
        published: "5140"
        protocol: tcp
  migrate:
    build:
      context: db
      target: last
    command:
      - migrate
  web:
    depends_on:
      cache:
        condition: service_started
        required: true
      db:
        condition: service_started
        required: true
    environment:
      DB_NAME: unset
    image: nginx:web
volumes:
  data: {}
