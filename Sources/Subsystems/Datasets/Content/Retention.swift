import ClusterState
import JobModel

/// What a node does with one entry of its store.
enum Retention: Equatable {
    /// The node holds it, or a job here needs it.
    case keep
    /// Its files may be evicted; the holder of a version in S3 keeps the manifest.
    case cache(size: ByteCount, keepsManifest: Bool)
    /// No version has it: an upload is not committed yet, or the state is behind or was restored.
    case unknown
    /// It was withdrawn or removed, and must be deleted at once.
    case purge

    /// `purgeCount` is that of the entry, and `needed` are the versions of this node's jobs.
    init(of digest: String, purgeCount: Int, in dataset: Dataset?, on node: NodeID, needed: Set<DatasetVersionID>) {
        let versions = dataset?.versions.filter { $0.content.manifest == digest && $0.keepsFiles } ?? []
        let held = versions.filter { $0.isKept(on: node) }
        if held.contains(where: \.isStored) || versions.contains(where: { $0.isUsable && needed.contains($0.id) }) {
            self = .keep
        } else if !held.isEmpty || versions.contains(where: \.isUsable) {
            self = .cache(size: versions[0].content.size, keepsManifest: !held.isEmpty)
        } else {
            self = dataset?.purgeCount(for: digest) ?? 0 > purgeCount ? .purge : .unknown
        }
    }
}

extension ContentStore.Entry {
    /// Decides the entry's retention; a version that the state does not know is never purged along with another.
    func retention(in table: DatasetTable, on node: NodeID, needed: Set<DatasetVersionID> = []) -> Retention {
        let retention = Retention(of: digest, purgeCount: purgeCount, in: table[name], on: node, needed: needed)
        guard retention == .purge || retention == .unknown, !isDraft, let note else { return retention }
        return table[name]?.knows(note) == true ? retention : .unknown
    }

    /// Whether it holds a version of which the state has no record.
    func isUnknownVersion(in table: DatasetTable, on node: NodeID) -> Bool {
        retention(in: table, on: node) == .unknown && !isDraft && note.flatMap { table[name]?.knows($0) } != true
    }
}

extension Dataset {
    /// Rises with each event after which nodes must delete an entry that no usable version has.
    ///
    /// Any withdrawal counts, since an unfinished upload links files of older versions. An entry records the count when
    /// it is written, so neither a wrong clock nor a state that is behind deletes what was uploaded again later.
    func purgeCount(for digest: String) -> Int {
        var count = removed == nil ? 0 : 1
        for version in versions {
            if version.isWithdrawn { count += 1 }
            guard version.content.manifest == digest else { continue }
            if version.withdrawal != nil { count += 1 }
            if version.removed != nil { count += 1 }
        }
        return count
    }
}

extension DatasetVersion {
    /// Whether its holders have its files, and not only its manifest.
    var isStored: Bool { content.origin == .stored }

    /// Whether a node is a holder, or is to become one.
    func isKept(on node: NodeID) -> Bool { holders.contains(node) || wantedHolders.contains(node) }
}
