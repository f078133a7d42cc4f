# Three tasks each write a file to the volume `cubes`. When all have succeeded, a last job adds up the files.
workflow: cubes
jobs:
  - name: part
    image: debian:12-slim
    command: [sh, -c, "i=$GODWIT_TASK_INDEX; echo $((i * i * i)) > /work/$i.txt"]
    array: 1-3
    volumes: [{name: cubes, to: /work}]
  - name: total
    image: debian:12-slim
    command: [awk, '{ sum += $1 } END { print "total", sum }', /work/1.txt, /work/2.txt, /work/3.txt]
    volumes: [{name: cubes, to: /work}]
    after: [part]
