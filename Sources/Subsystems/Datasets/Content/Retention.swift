import ClusterState
import JobModel

/// The decision to keep or delete one entry of a node's dataset store.
enum Retention: Equatable {
    /// This node keeps a replica of the version, or a job here needs it.
    case keep
    /// The files may be evicted, but a node that holds a replica of an S3-backed version keeps the manifest.
    case cache(size: ByteCount, keepsManifest: Bool)
    /// No version refers to the entry: an upload is not committed yet, or the state lags or was restored.
    case unknown
    /// The version was withdrawn or has left the trash, and must be deleted at once.
    case purge

    /// `purgeCount` is the count stored with the entry, and `needed` holds the versions that this node's jobs read.
    init(of digest: String, purgeCount: Int, in dataset: Dataset?, on node: NodeID, needed: Set<DatasetVersionID>) {
        let versions = dataset?.versions.filter { $0.content.manifest == digest && $0.keepsFiles } ?? []
        let heldVersions = versions.filter { $0.isKept(on: node) }
        if heldVersions.contains(where: \.isStored)
            || versions.contains(where: { $0.isIntact && needed.contains($0.id) })
        {
            self = .keep
        } else if !heldVersions.isEmpty || versions.contains(where: \.isIntact) {
            self = .cache(size: versions[0].content.size, keepsManifest: !heldVersions.isEmpty)
        } else {
            self = dataset?.purgeCount(for: digest) ?? 0 > purgeCount ? .purge : .unknown
        }
    }
}

extension ContentStore.Entry {
    /// Decides the entry's retention.
    ///
    /// A version that is missing from the state is never purged just because another version was withdrawn.
    func retention(in table: DatasetTable, on node: NodeID, needed: Set<DatasetVersionID> = []) -> Retention {
        let retention = Retention(of: digest, purgeCount: purgeCount, in: table[name], on: node, needed: needed)
        guard retention == .purge || retention == .unknown, !isDraft, let versionMetadata else { return retention }
        return table[name]?.hasVersionRecord(versionMetadata) == true ? retention : .unknown
    }

    /// Whether the entry holds a version that is missing from the cluster state.
    func isUnknownVersion(in table: DatasetTable, on node: NodeID) -> Bool {
        retention(in: table, on: node) == .unknown && !isDraft
            && versionMetadata.flatMap { table[name]?.hasVersionRecord($0) } != true
    }
}

extension Dataset {
    /// Counts the withdrawals and removals after which nodes must delete an entry that no usable version refers to.
    ///
    /// Every withdrawal counts, since an unfinished upload hard-links files of older versions. An entry stores the
    /// count when it is written, and is purged only once the count is higher. Because this compares counts rather than
    /// times, neither a wrong clock nor a lagging replica can cause the deletion of files that were uploaded again.
    func purgeCount(for digest: String) -> Int {
        var count = removed == nil || versions.contains { $0.isInTrash } ? 0 : 1
        for version in versions {
            if version.isWithdrawn || version.withdrawal?.deletesDerived == true { count += 1 }
            guard version.content.manifest == digest else { continue }
            if version.withdrawal != nil { count += 1 }
            if version.removed != nil, !version.isInTrash { count += 1 }
        }
        return count
    }
}

extension DatasetVersion {
    /// Whether the cluster stores the version's files, and not only a manifest of files in S3 or a shared folder.
    var isStored: Bool { content.origin == .stored }

    /// Whether the node has a replica of this version, or has been asked to fetch a replica.
    func isKept(on node: NodeID) -> Bool { holders.contains(node) || wantedHolders.contains(node) }
}
