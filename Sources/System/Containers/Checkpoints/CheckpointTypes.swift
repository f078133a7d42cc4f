package import JobModel

/// The options of one checkpoint.
package struct CheckpointOptions: Sendable {
    /// What happens to the container after the dump.
    package enum PostDumpAction: Sendable {
        /// The container resumes immediately.
        case thaw
        /// The container stays frozen, without CPU quota, until `thaw(_:)` or `kill(_:)`, so that the caller can store
        /// the images first.
        case stayFrozen
        /// The container is killed; its exit is recorded as SIGKILL.
        case kill
    }

    /// The folder that receives `images/`, `work/`, `container.json` and perhaps `layer.tar`.
    ///
    /// It must be empty or missing, and should be on tmpfs.
    package var folder: String
    package var postDumpAction: PostDumpAction
    /// Whether TCP connections to other programs are kept; connections within the container are always kept.
    ///
    /// External connections survive a restore only if `postDumpAction` is `kill`; else their peers' state has moved
    /// on.
    package var tcpEstablished: Bool

    /// Called after all preparation, just before the freeze; an error aborts the checkpoint.
    package var beforeFreeze: @Sendable () async throws -> Void = {}

    /// Receives the page source of a lazy (post-copy) dump; nil for a full dump.
    var frozenMemory: FrozenMemorySlot?

    package init(folder: String, postDumpAction: PostDumpAction = .thaw, tcpEstablished: Bool = false) {
        self.folder = folder
        self.postDumpAction = postDumpAction
        self.tcpEstablished = tcpEstablished
    }

    /// Whether CRIU itself kills the container, which is required to preserve TCP connections on the node's network.
    var isKilledByCRIU: Bool { tcpEstablished && postDumpAction == .kill }
}

/// The location, size and timing of a finished dump.
package struct CheckpointDump: Sendable, Equatable {
    /// The folder that `CheckpointOptions` named.
    package var folder: String
    /// The size of CRIU's images.
    package var imagesBytes: ByteCount
    /// The size of the writable layer's archive; zero if the layer is empty.
    package var layerBytes: ByteCount
    /// The time from the freeze request to the thaw, or to the end of the dump if the container was not thawed.
    package var frozenTime: Duration
    /// How long freezing took; part of `frozenTime`.
    package var freezeLatency: Duration
    /// How long runc and CRIU took; part of `frozenTime`.
    package var dumpTime: Duration
    /// The network frames that were buffered during the freeze and delivered afterwards.
    package var bufferedFrames = BufferedFrameStatistics()
    package var takenAt: Timestamp
}

/// State of a container that CRIU cannot dump.
package struct CheckpointBlocker: Sendable, Equatable, CustomStringConvertible {
    /// The machine-readable form of `reason`.
    package enum Kind: String, Sendable, Codable {
        case ioUring, establishedTCP, externalUnixSocket, gpuDevice, debugger, stopped, space, countedCopy
    }

    package var kind: Kind
    /// The host PID of the offending process; nil if the blocker concerns the whole container.
    package var process: Int32?
    /// A sentence that describes the blocker.
    package var reason: String
    /// A sentence that tells the user how to remove it.
    package var remedy: String

    package var description: String { "\(reason) \(remedy)" }
}
