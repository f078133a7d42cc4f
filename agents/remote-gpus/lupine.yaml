# Forwards CUDA calls with LUPINE (https://github.com/lupinemachines/lupine).
#
# UNTESTED: it is written from LUPINE's README and Dockerfile, and has never run.
#
# On every node, copy the files in /opt/lupine/lib of the image
# ghcr.io/lupinemachines/lupine-client:cuda-13.3.1-ubuntu24.04 into this folder. Client and server must be of one build.
folder: /opt/lupine-client
port: 14833
image: docker://ghcr.io/lupinemachines/lupine-server:cuda-13.3.1-ubuntu24.04
resources: {cpus: 1, memory: 4GiB}
clientEnv:
  LD_LIBRARY_PATH: /opt/lupine-client
  LUPINE_SERVER: ${SERVER}:14833
