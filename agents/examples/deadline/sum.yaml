# Needs at most 20 seconds of CPU time, and must be done in three minutes.
name: sum
image: debian:12-slim
command: [sh, -c, "i=0; s=0; while [ $i -lt 1000000 ]; do i=$((i+1)); s=$((s+i)); done; echo $s"]
resources: {cpus: 1, memory: 256MiB}
objective: {cpuTime: 20s, deadline: 3m}
