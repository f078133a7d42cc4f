# Forwards OpenCL calls with PoCL-Remote. Only for tests: the client of PoCL 6 can overwrite its program's stack.
#
#   micromamba create --prefix /opt/pocl --override-channels --channel conda-forge pocl-remote=6
#
# Keep version 6: the client of 7.1 drops its connection after the handshake.
warning: "PoCL 6 can overwrite your program's stack, so that it crashes or even gives a wrong result. Give the job `retries`, and check its results."
folder: /opt/pocl
# The server opens 10998 first, and a client needs both ports.
port: 10999
image: docker://debian:12-slim
command: [/opt/pocl/bin/pocld, --address, 0.0.0.0, --port, "10998"]
env:
  # The OpenCL driver of the node's GPU.
  OCL_ICD_VENDORS: libnvidia-opencl.so.1
  # The server makes a DNS query at its start, which takes 10 s where no name server answers.
  RES_OPTIONS: "attempts:0"
resources: {cpus: 1, memory: 2GiB}
clientEnv:
  OCL_ICD_VENDORS: /opt/pocl/etc/OpenCL/vendors
  POCL_CACHE_DIR: /tmp/pocl
  POCL_DEVICES: remote
  POCL_REMOTE0_PARAMETERS: ${SERVER}:10998/0
