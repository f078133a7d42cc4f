# Four tasks, each of which prints the square of its index.
name: squares
image: debian:12-slim
command: [sh, -c, "echo $((GODWIT_TASK_INDEX * GODWIT_TASK_INDEX))"]
array: 1-4
