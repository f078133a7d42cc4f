# Counts seconds until it is cancelled.
name: clock
image: debian:12-slim
command: [sh, -c, "echo started; i=0; while sleep 1; do i=$((i+1)); echo $i; done"]
