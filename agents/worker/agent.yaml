# Configuration of godwitd on a worker. Every key is written with its default; a key that is left
# out has it too. The environment overrides this file (GODWIT_LISTEN_PORT for listen.port), and
# --set listen.port=7420 overrides both. `godwitd config check FILE` tells what is wrong with a
# file. Lengths of time: 500ms, 90s, 1h30m. Bytes: 512MiB, 2GiB.

# Who this agent is. Site and role are what the certificate says, not what is written here.
identity:
  # Private key, certificate and trusted authorities in one PEM file, from `godwit ca issue`; only
  # root may read it. (absolute path; default /etc/godwit/node.pem)
  bundle: /etc/godwit/node.pem
  # Folder with ca.crt and ca.key, from `godwit ca delegate`, with which this agent renews the
  # certificates of nodes half-way through their lives; only root may read it. On one or two
  # well-kept agents, gateways or voters; nothing on all others. (absolute path; or nothing; default
  # "")
  issuer: ""

# Where the control plane listens, for users and for other agents (TLS 1.3, client certificates).
listen:
  # The address to listen on; "::" takes every one, of IPv4 as well. (IP address; IPv4 or IPv6;
  # default "::")
  address: "::"
  # The port to listen on; 0 takes a free one and logs it. (TCP port; 0...65535; default 7420)
  port: 7420
  # A further port, such as 443 for sites that may dial no other; 0 is none. (TCP port; 0...65535;
  # default 0)
  secondPort: 0
  # Carries all packets between a gateway and other sites or guests, while the cluster's network is
  # on. (UDP port; 1...65535; default 7421)
  tunnelPort: 7421

# The cluster that this agent belongs to. Which one it is says the certificate.
cluster:
  # Agents of the cluster to join, any that answers will do; none makes a new cluster of one. A
  # member finds the others again by itself. (list of HOST[:PORT]; at most 64; default [])
  join: []
  # Where the others reach this agent, when that is not the listen address; nothing means that
  # address, or the machine's first that is not loopback. (HOST[:PORT]; or nothing; default "")
  advertise: ""
  # The HTTP proxy through which this agent dials other sites. (HOST:PORT; or nothing; default "")
  proxy: ""
  # File with USER:PASSWORD for that proxy; only root may read it. (an absolute path; or nothing;
  # default "")
  proxyCredentials: ""
  # Where other sites reach listen.tunnelPort, if not under that number at the address that they
  # dial. (IPv4 ADDRESS[:PORT]; or nothing; default "")
  tunnelAddress: ""
  # How often a gateway replaces its key of WireGuard. (length of time; 5s...30d; default 1d)
  tunnelKeyPeriod: 1d
  # How long jobs run on a node that hears no leader before they are frozen, unless they say
  # `onPartition: continue`; a lost node's jobs start elsewhere a little later. The same on every
  # node. (length of time; 5s...1h; default 30s)
  partitionTimeout: 30s
  # Whether this agent may vote; never for machines that come and go, or have a slow disk. (one of
  # auto, never; default auto)
  voter: auto
  # How long a node must have answered without a break before this agent, when it leads, gives it a
  # vote. (length of time; 1s...1h; default 1m)
  voterAfter: 1m

# How agents notice that one of them is gone (UDP, the port of the control plane).
gossip:
  # What the network between agents is like; auto takes lan while all are of one site, else wan.
  # (one of auto, lan, wan; default auto)
  profile: auto

# Where the agent keeps things. Folders are made when they are missing.
folders:
  # Jobs, decisions, checkpoints, images, containers and their output; must survive a reboot, so put
  # it on a disk. (absolute path; default /var/lib/godwit)
  state: /var/lib/godwit
  # The runtime's state of running containers; a tmpfs is best. (absolute path; default /run/godwit)
  runtime: /run/godwit

# Where containers stand in the cgroup tree.
cgroup:
  # Path of the cgroup that all containers stand in, below each controller's root. (absolute path;
  # default /godwit)
  parent: /godwit

# The network of containers that ask for an address of their own (`network` in a job).
network:
  # The bridge that these containers join. You make it, and it may join machines; the agent adds the
  # containers' interfaces and changes nothing else of it. Without one, such jobs go to other nodes.
  # (name of an interface; or nothing; default "")
  bridge: ""
  # The IPv4 network that the bridge is in; the same on all nodes that it joins, so that jobs can
  # move. (ADDRESS/LENGTH; or nothing; default "")
  subnet: ""
  # Addresses of the subnet that jobs get that name none; nothing means the whole subnet. Nobody
  # else may use them. (FIRST-LAST; or nothing; default "")
  range: ""
  # The containers' way to other networks, within the subnet; nothing means that they reach the
  # subnet only. (IPv4 address; or nothing; default "")
  gateway: ""
  # What arrives for a container while a checkpoint has it frozen is held in this much memory and
  # given to it afterwards; over that the oldest is dropped. (bytes; 64KiB...1GiB; default 4MiB)
  holdBuffer: 4MiB

# Programs that the agent runs. A name without / is looked for in PATH.
programs:
  # The OCI runtime, 1.1 or newer. (absolute path, or a name in PATH; default runc)
  runc: runc
  # Checkpoint and restore, 4.2 or newer; `godwitd doctor` says what it can do. (absolute path, or a
  # name in PATH; default criu)
  criu: criu
  # The supervisor of one container; nothing means godwit-shim beside godwitd. (absolute path; or
  # nothing; default "")
  shim: ""
  # Unpacks OCI images. (absolute path, or a name in PATH; default umoci)
  umoci: umoci
  # Fetches images from registries. (absolute path, or a name in PATH; default skopeo)
  skopeo: skopeo
  # Takes the mails about the ends of jobs. (absolute path, or a name in PATH; default
  # /usr/sbin/sendmail)
  sendmail: /usr/sbin/sendmail

# Prometheus metrics. They are not protected: keep them on a loopback address.
metrics:
  # Whether metrics are served at http://ADDRESS:PORT/metrics. (true or false; default true)
  enabled: true
  # The address to serve metrics on. (IP address; IPv4 or IPv6; default "127.0.0.1")
  address: "127.0.0.1"
  # The port to serve metrics on; 0 takes a free one and logs it. (TCP port; 0...65535; default
  # 7421)
  port: 7421

# How often CPU time, memory and devices are read.
sampling:
  # Time between two readings of a container; shorter reacts sooner and costs more CPU. (length of
  # time; 100ms...1m; default 1s)
  period: 1s
  # Time between two samples that are kept for `job explain`; they thin out with age. (length of
  # time; 100ms...1h; default 1s)
  recordPeriod: 1s

# How CPU is given to jobs.
qos:
  # Time between two decisions about all jobs; a start, an end or a resize is decided at once.
  # (length of time; 100ms...1h; default 1s)
  controlPeriod: 1s
  # vCPUs that jobs may be given; 0 means every one of the node, less the reserve. (vCPUs; 0...4096;
  # default 0)
  capacity: 0
  # vCPUs kept for the system and the agent. (vCPUs; 0...4096; default 0)
  reserve: 0
  # How wrong declared work may be; more keeps more deadlines and promises fewer. (fraction of the
  # declared work; 0...0.95; default 0.5)
  workUncertainty: 0.5
  # How much earlier than its deadline a job is planned to end. (length of time; 0s...1h; default
  # 2s)
  deadlineGuard: 2s
  # What every running job is guaranteed, so that it can answer, flush and end. (vCPUs; 0.01...64;
  # default 0.01)
  minimumAllocation: 0.01
  # Time between two evaluations of a job with `policy: paper`. (length of time; 1s...1h; default
  # 2m)
  paperInterval: 2m

# Checkpoints that are kept on this node.
checkpoints:
  # Where images are dumped before they are compressed; in memory, so that the container is frozen
  # briefly. (absolute path; default /dev/shm/godwit)
  tmpfs: /dev/shm/godwit
  # Compressed images that may be kept. From nine tenths on the oldest that nobody needs go; a
  # checkpoint over it is refused. (bytes; 0...1048576TiB; default 64GiB)
  spaceLimit: 64GiB
  # Free space that a checkpoint leaves on the disk of the state folder. (bytes; 0...1048576TiB;
  # default 1GiB)
  minimumFree: 1GiB
  # Threads that compress one checkpoint; 0 means one per vCPU. (threads; 0...256; default 0)
  compressionThreads: 0
  # Checkpoints that may be taken at once; others wait. (checkpoints; 1...64; default 2)
  concurrency: 2
  # Sent to other nodes that keep copies of checkpoints, each second and all together; 0 means no
  # bound. A job that waits for one is not held back. (bytes; 0...1048576TiB; default 128MiB)
  copyRate: 128MiB
  # Sent for jobs that move to other nodes while they run, each second and all together; 0 means no
  # bound. (bytes; 0...1048576TiB; default 0)
  migrationRate: 0
  # In which every checkpoint is read once, so that one that a disk has damaged is found and fetched
  # anew; 0s means never. (length of time; 0s...366d; default 7d)
  scrubPeriod: 7d
  # Read for that each second; 0 means no bound. (bytes; 0...1048576TiB; default 32MiB)
  scrubRate: 32MiB

# Container images that are kept on this node.
images:
  # Unpacked images that may be kept; the longest unused go first. (bytes; 0...1048576TiB; default
  # 20GiB)
  cacheLimit: 20GiB
  # Longest that fetching and unpacking one image may take. (length of time; 1s...1d; default 15m)
  pullTimeout: 15m

# Standard output and error of containers.
containerLogs:
  # Size at which a log file is rotated. (bytes; 64KiB...16GiB; default 16MiB)
  fileSize: 16MiB
  # Log files kept for each container, the present one included. (files; 1...100; default 4)
  fileCount: 4

# The agent's own log, on standard error.
log:
  # The least important messages that are written. (one of trace, debug, info, notice, warning,
  # error, critical; default info)
  level: info
  # Lines for people, or one JSON object a line for programs. (one of text, json; default text)
  format: text

# Machines that come and go (`godwit scale`).
machines:
  # Folder with a file NAME.yaml for each provider that this agent may call; read at its start, if
  # it is there. (absolute path; default /etc/godwit/providers)
  providers: /etc/godwit/providers
  # On a spot machine of EC2: where it is said that the machine is taken back, so that its jobs
  # leave in time. (a URL; or nothing; default "")
  noticeAddress: ""

# Where the ends of jobs may be told. The leader sends, so set the same on all agents that may vote.
notify:
  # Any user's job may have its end posted to these URLs and to those below them. (list such as
  # [https://chat.example.org/hooks/]; default [])
  urls: []
  # Any user's job may have its end mailed to addresses of these domains; "*" allows all. (list such
  # as [example.org]; default [])
  mailDomains: []

# How the agent ends. Containers outlive it; its next start takes them over.
shutdown:
  # Longest that requests in flight may take to end. (length of time; 0s...10m; default 10s)
  grace: 10s
  # Longest that a shutdown or reboot of the machine waits for the checkpoints of its jobs; 0s takes
  # none. (length of time; 0s...25m; default 1m)
  checkpointTime: 1m

# Bounds of what the agent takes on.
limits:
  # Whether containers are started on this node. (true or false; default true)
  schedulesJobs: true
  # Jobs that have not ended; a submission over it is refused. (jobs; 1...250000; default 200000)
  jobs: 200000
  # Jobs that have a container on this node at once; more wait. (jobs; 1...100000; default 1000)
  containers: 1000
  # What `resources.disk` of all jobs may add up to; 0 is what is free when the agent starts.
  # (bytes; 0...1048576TiB; default 0)
  disk: 0
  # Files of jobs that are kept for the next that wants them; the longest unused go first. (bytes;
  # 0...1048576TiB; default 50GiB)
  fileCache: 50GiB
  # Linux capabilities that any user's job may add on this node. Many make its root the node's root.
  # (list of names such as IPC_LOCK; default [])
  capabilities: []
  # Ended jobs that stay in memory, with their environment; older ones are archived. (jobs;
  # 0...1000000; default 1000)
  endedJobs: 1000
  # Archived jobs that this agent keeps on its disk; the oldest are forgotten first. (jobs;
  # 0...10000000; default 250000)
  archivedJobs: 250000
  # How long an ended job is remembered, archived or not. (length of time; 0s...3650d; default 7d)
  endedRetention: 7d
  # Open connections of the control plane; one more is refused. (connections; 1...65536; default
  # 4096)
  connections: 4096
  # Changes after which the whole state is written anew; fewer start faster, more write less. (log
  # entries; 16...1000000; default 4096)
  snapshotEntries: 4096
