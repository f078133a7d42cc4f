services:
  log:
    image: busybox
    command: [syslogd, -n]
    ports: ["5140:514"]
