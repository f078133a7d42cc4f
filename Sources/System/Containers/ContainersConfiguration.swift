package import JobModel
package import LinuxSystem

/// The folders, executables and timeouts of this node's container runtime.
package struct ContainersConfiguration: Sendable, Equatable {
    /// The program that runs containers.
    package enum Engine: Sendable, Equatable {
        case runc
        /// Apptainer, with the path of its executable.
        case apptainer(String)
        /// PRoot, with the path of its executable.
        case proot(String)
        /// The node runs no containers.
        case none
    }

    package var engine = Engine.runc
    /// The folder for containers and images; its file system must support overlayfs, as ext4, XFS, Btrfs and tmpfs do.
    package var stateFolder: String
    /// The folder for runc's state, which need not survive a reboot; preferably on tmpfs.
    package var runtimeFolder: String
    /// Further paths that no job may access, directly or through a parent folder.
    package var privatePaths: [String] = []
    /// The capabilities that jobs may add to the usual ones, without `CAP_`.
    package var allowedCapabilities: [String] = []
    /// The folders with CDI specifications, in increasing order of precedence.
    package var cdiFolders = DeviceEdits.standardFolders
    /// The programs of CDI hooks that may run for containers without isolation or a security context.
    package var trustedHooks: [String] = []
    /// Whether a ``PortableContainer`` may run.
    package var allowsPortable = true
    /// The runc executable: an absolute path, or a name in `PATH`.
    package var runc: String
    /// The path or name of umoci, which unpacks OCI images.
    package var umoci: String
    /// The path or name of skopeo, which pulls images from registries.
    package var skopeo: String
    /// The path of godwit-shim; nil searches beside the agent's executable, then in `PATH`.
    package var shim: String?
    /// The bridge for containers with their own address; nil rejects such containers.
    package var bridge: ContainerBridge?
    /// The bridge for containers in the cluster network.
    package var routedBridge = ContainerBridge(name: RoutedNetwork.bridge)
    /// The maximum size of one log file.
    package var logFileLimit: ByteCount
    /// How many log files each container keeps.
    package var logFileCount: Int
    /// How long runc may take to start a container.
    package var startTimeout: Duration
    /// How long a dump or a restore may take.
    package var checkpointTimeout: Duration
    /// How long a starting agent waits for the previous agent's dumps before it kills them.
    package var interruptedDumpTimeout: Duration
    /// How long fetching or unpacking one image may take.
    package var imageTimeout: Duration
    /// The maximum size of a deleted but still open file that a checkpoint can include.
    package var deletedFileLimit: ByteCount
    /// How long a post-copy restore may wait for the next pages before it fails.
    package var pageTimeout: Duration

    package init(stateFolder: String, runtimeFolder: String) {
        self.stateFolder = stateFolder
        self.runtimeFolder = runtimeFolder
        runc = "runc"
        umoci = "umoci"
        skopeo = "skopeo"
        logFileLimit = .mebibytes(16)
        logFileCount = 4
        startTimeout = .seconds(60)
        checkpointTimeout = .seconds(600)
        interruptedDumpTimeout = .seconds(30)
        imageTimeout = .seconds(1800)
        deletedFileLimit = .gibibytes(1)
        pageTimeout = .seconds(60)
    }

    /// The file in which the agent tells the shims when the node's lease expires.
    ///
    /// It has one line: `none`, or `boot BOOT-ID until NANOSECONDS` of CLOCK_BOOTTIME. A shim rereads the file every 5
    /// s, and again when the lease is due to expire. If the file is missing, the last known expiry time applies.
    package var leaseFile: String { "\(runtimeFolder)/lease" }

    /// The file with the address of this node's cluster DNS server, if there is one.
    package var nameServerFile: String { "\(runtimeFolder)/name-server" }

    /// Holds a directory for each container.
    package var containersFolder: String { "\(stateFolder)/containers" }
    /// The shim processes recorded in the containers' folders, including those that have exited.
    package var shims: [ProcessIdentity] {
        ((try? FileSystem.list(containersFolder)) ?? []).compactMap {
            ContainerFolder(path: "\(containersFolder)/\($0)").readShim()
        }
    }
    var imagesFolder: String { "\(stateFolder)/images" }
    var leaseMarkersFolder: String { "\(runtimeFolder)/lease-expired" }
    var runcRoot: String { "\(runtimeFolder)/runc" }
}
