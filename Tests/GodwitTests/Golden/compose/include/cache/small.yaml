services:
  cache:
    command: [redis-server, --maxmemory, 1mb]
