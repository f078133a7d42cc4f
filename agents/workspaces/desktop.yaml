# Build desktop.Containerfile, push it to your registry and name it below. Then:
# godwit workspace template apply desktop.yaml
workspace: desktop
description: A Linux desktop through noVNC
image: registry.example.org/godwit-desktop
resources: {cpus: 1, memory: 2GiB}
sleep: {after: 30m}

home: /home/user
workingDirectory: /home/user
port: 6080
path: /vnc.html?autoconnect=true&reconnect=true&resize=remote

command:
  - bash
  - -c
  - |
    # Only programs in this container reach its loopback, so VNC needs no password.
    Xtigervnc :1 -localhost -rfbport 5901 -SecurityTypes None -AlwaysShared -geometry 1280x800 &
    server=$!
    until [[ -S /tmp/.X11-unix/X1 ]]; do kill -0 $server || exit; sleep 0.1; done
    openbox --startup xterm &
    websockify --web /usr/share/novnc 127.0.0.1:6080 127.0.0.1:5901 &
    wait -n
env:
  HOME: /home/user
  SHELL: /bin/bash
  DISPLAY: ":1"
  # A restore needs open files unchanged, so logs stay out of the home folder, which other workspaces share.
  XDG_CACHE_HOME: /tmp/cache
