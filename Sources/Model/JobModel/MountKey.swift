package import ClusterModel

/// Identifies a path or volume in the node label that lists unavailable mounts.
///
/// The key is a hash, because labels are limited in length and all users can read them.
package struct MountKey: Sendable, Hashable {
    /// How many keys fit into the label.
    package static let limit = 75
    private static let labelKey = "godwit-mount-faults"
    private static let sharesLabelKey = "godwit-full-shares"

    private let digits: String

    private init(digits: String) { self.digits = digits }
    private init(hashing text: String) { digits = hexDigits(stableHash(text), count: 12) }

    /// The key for a path and everything below that path.
    package static func path(_ path: String) -> Self { Self(names: path.split(separator: "/")[...]) }

    /// The key for a user's volume.
    package static func volume(_ name: String, of user: UserID) -> Self { Self(hashing: "volume \(user)/\(name)") }

    /// The key for the host folders that are mounted automatically for a user's scripts.
    package static func automaticMounts(of user: UserID) -> Self { Self(hashing: "folders \(user)") }

    /// The key for the file systems below a mount source that a user's jobs need.
    package static func submounts(of source: String, for user: UserID) -> Self {
        Self(hashing: "submounts \(user) \(source)")
    }

    /// The key for the file systems that one job mentions.
    package static func mentions(of job: JobID) -> Self { Self(hashing: "mentions \(job.rawValue)") }

    /// The key for the very folders that a job, or a gang, has had on its previous nodes.
    package static func earlierFolders(of job: JobID) -> Self { Self(hashing: "earlier folders \(job.rawValue)") }

    /// The key for a user's share of the node's disk, which is unavailable while it is full.
    package static func diskShare(of user: UserID) -> Self { Self(hashing: "share \(user)") }

    fileprivate init(names: ArraySlice<Substring>) { self.init(hashing: "/" + names.joined(separator: "/")) }

    /// The node labels that report these keys as unavailable.
    package static func labels(for keys: [Self]) -> [Label] { labels(labelKey, for: keys) }

    /// The node labels that report these users' shares of the disk as full.
    package static func labels(forFullSharesOf users: [UserID]) -> [Label] {
        labels(sharesLabelKey, for: users.prefix(limit).map(diskShare))
    }

    private static func labels(_ name: String, for keys: [Self]) -> [Label] {
        keys.isEmpty ? [] : [Label(key: name, value: keys.map(\.digits).sorted().joined(separator: ","))]
    }

    /// The keys that a node's labels report as unavailable.
    package static func unavailable(by labels: [Label]) -> Set<Self> {
        var keys = Set<Self>()
        for label in labels where label.key == labelKey || label.key == sharesLabelKey {
            keys.formUnion(label.value.split(separator: ",").map { Self(digits: String($0)) })
        }
        return keys
    }
}

extension JobSpecification {
    /// The host paths that are read or written for the job.
    package var usedNodePaths: [String] {
        pathsOnNode + files.stagedNodePaths.map(\.path) + [outputFolder, files.trigger?.folder].compactMap(\.self)
    }

    /// The host path of the working directory; nil if it lies in the job's image.
    package var workingDirectoryOnNode: String? {
        guard let names = workingDirectory?.split(separator: "/"), !names.contains("..") else { return nil }
        let enclosing = mounts.filter { names.starts(with: $0.target.split(separator: "/")) }
        guard let mount = enclosing.max(by: { $0.target.count < $1.target.count }) else {
            return runsOnNodeFiles ? workingDirectory : nil
        }
        let relative = names.dropFirst(mount.target.split(separator: "/").count)
        return relative.reduce(mount.source) { "\($0)/\($1)" }
    }

    /// The key of the user's share of the disk, if it is in `keys` and the job would add to what the user keeps.
    package func fullShare(among keys: Set<MountKey>, of user: UserID?) -> MountKey? {
        guard !keys.isEmpty, let user, hasContainer, !type.isDeclarative else { return nil }
        return keys.contains(.diskShare(of: user)) ? .diskShare(of: user) : nil
    }

    /// The keys in `keys` that the job needs, each with its name for messages.
    ///
    /// `job` is the array or service, if there is one, and `task` the job itself or its gang.
    package func mounts(
        among keys: Set<MountKey>,
        of user: UserID?,
        job: JobID,
        task: JobID
    ) -> [(key: MountKey, name: String)] {
        guard !keys.isEmpty, hasContainer else { return [] }
        var needed: [(key: MountKey, name: String)] = []
        for path in usedNodePaths + [workingDirectoryOnNode].compactMap(\.self) {
            let names = path.split(separator: "/")
            // A path is also unavailable if an ancestor is. Only the top 16 levels are checked.
            needed += names.indices.prefix(16).map { (MountKey(names: names[...$0]), path) } + [(.path(path), path)]
        }
        needed.append((.mentions(of: job), "a file system that the job's command or environment mentions"))
        needed.append((.earlierFolders(of: task), "the mounted folders of the job's previous node"))
        if let user {
            needed += volumes.map { (.volume($0.name, of: user), "volume '\($0.name)'") }
            needed += mounts.map { (.submounts(of: $0.source, for: user), "a file system below \($0.source)") }
            if runsOnNodeFiles { needed.append((.automaticMounts(of: user), "a folder that is open to \(user)")) }
        }
        return needed.filter { keys.contains($0.key) }
    }
}
