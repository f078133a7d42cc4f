package import JobModel

/// Something that was removed or overwritten, and can be restored until it expires.
package struct TrashItem: Sendable, Codable, Equatable {
    /// How long an item stays in the trash.
    package static let lifetime = Duration.seconds(7 * 86400)

    /// What an item is, in its user's terms.
    package enum Kind: String, Sendable, Codable, CaseIterable {
        case dataset, image, volume, service, stack, workspace, function, secret, checkpoint, output, result
        case messages
    }

    /// The records or files that an item stands for.
    package enum Content: Sendable, Codable, Equatable {
        /// Versions that are marked in the catalog; `settings` is their dataset without its versions and grants.
        case dataset(settings: Dataset, versions: [Int])
        /// A volume, under the ID that it has while it is in the trash.
        case volume(id: VolumeID)
        /// The ended record of a service, stack, workspace or function.
        case work(job: JobID)
        case secret(value: StoredSecret, wasReplaced: Bool)
        /// A checkpoint that is marked in its job's catalog, unless the job has deleted it since.
        case checkpoint(job: JobID, generation: CheckpointGeneration)
        /// What nodes keep of ended jobs.
        case output(folders: [KeptFolder], checkpoints: [JobID])
        /// A result that a later run has moved aside; `account` is the Unix user that deletes it.
        case result(folder: ReplacedResult, account: UnixUser?)
        /// Discarded calls, which have the only copies of a queue's messages.
        case messages(function: JobID, calls: [JobID])
    }

    /// A number that is never reused.
    package internal(set) var number = 0
    package let kind: Kind
    /// The name that it had.
    package let name: String
    package internal(set) var owner: UserID
    /// Who removed it; nil if the cluster did.
    package let by: UserID?
    package let removed: Timestamp
    package internal(set) var expires: Timestamp
    /// The size of its files; zero if that is unknown.
    package internal(set) var size = ByteCount.zero
    package internal(set) var content: Content
    /// True for the former definition of a function, and for the former files of a volume.
    @OmitEmpty package internal(set) var isOverwritten = false
    /// The data whose withdrawal destroys it; a reference without a number stands for every version.
    var sources: [DatasetReference] = []

    init(_ kind: Kind, _ name: String, of owner: UserID, _ content: Content, by user: UserID?, at time: Timestamp) {
        self.kind = kind
        self.name = name
        self.owner = owner
        self.content = content
        by = user
        removed = time
        expires = time + Self.lifetime
    }

    /// The name that tells it from other items of the same name.
    package var id: String { "trash-\(number)" }

    /// Its kept output and kept files.
    package var keptFolders: [KeptFolder] {
        if case .output(let folders, _) = content { folders } else { [] }
    }

    /// The nodes that must delete files which have no other record in the state.
    var nodes: Set<NodeID> {
        if case .result(let folder, _) = content { [folder.node] } else { Set(keptFolders.map(\.node)) }
    }

    /// What it counts against the limits of the trash.
    var weight: Int {
        switch content {
        case .output(let folders, let jobs): folders.count + jobs.count
        case .messages(_, let calls): calls.count
        case .dataset, .volume, .work, .secret, .checkpoint, .result: 1
        }
    }

    var title: String { "\(kind.rawValue) '\(name)'" }
}

/// Kept output or kept files on a node.
package struct KeptFolder: Sendable, Codable, Equatable {
    package var id: String
    package var node: NodeID

    package init(id: String, node: NodeID) {
        self.id = id
        self.node = node
    }

    /// Whether this stands for the folder of its ID on a node, to which it may have moved.
    ///
    /// A user's own node can claim any ID, so what it lists says nothing about other nodes.
    package func covers(_ other: NodeID) -> Bool { node == other || node.owner == nil }
}

/// An index of removed folders.
package struct RemovedFolders: Sendable {
    private let byID: [String: [KeptFolder]]

    init(_ folders: [KeptFolder]) { byID = Dictionary(grouping: folders, by: \.id) }

    /// Whether the folder with this ID on this node was removed.
    package func contains(_ id: String, on node: NodeID) -> Bool { byID[id]?.contains { $0.covers(node) } == true }
}

/// An earlier result in a user's folder, which a node has renamed to make way for a new one.
package struct ReplacedResult: Sendable, Codable, Equatable {
    /// The job with the new result.
    package var job: JobID
    package var node: NodeID
    /// The absolute path that the result had.
    package var origin: String
    /// The absolute path that it has now.
    package var path: String
    package var size: ByteCount
    package var time: Timestamp

    package init(job: JobID, node: NodeID, origin: String, path: String, size: ByteCount, time: Timestamp) {
        self.job = job
        self.node = node
        self.origin = origin
        self.path = path
        self.size = size
        self.time = time
    }
}

/// The kept output, files and checkpoints of a job or an array that a user removes.
package struct RemovedOutput: Sendable, Codable, Equatable {
    /// The name of the job, array or schedule.
    package var name: String
    package var owner: UserID
    package var folders: [KeptFolder] = []
    /// The jobs whose kept checkpoints are removed.
    package var checkpoints: [JobID] = []
    package var size = ByteCount.zero
    /// The dataset versions that the jobs have used.
    package var sources: [DatasetReference] = []
    /// When the last part would have expired anyway; nil if some part never does.
    package var expires: Timestamp?

    package init(name: String, owner: UserID) {
        self.name = name
        self.owner = owner
    }
}
