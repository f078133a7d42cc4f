services:
  db:
    environment: {EXTRA: "${DB_NAME:-unset}"}
