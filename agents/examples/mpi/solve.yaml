name: solve
image: {build: .}
nodes: 3
resources: {cpus: 2, memory: 1GiB}
launch: mpi
command: [mpirun, ./solve]
