import ClusterState
import DatasetFiles
import JobModel
import LinuxSystem

extension ContentService {
    /// The files that an upload would have to send, found without storing anything; nil if there are none, or if only
    /// the upload itself can tell.
    ///
    /// A prepared folder would make the real upload count as resumed, and read all of its files again.
    func expectedSelection(of manifest: Manifest, in dataset: Dataset) async throws -> Selection? {
        let own = store.entry(manifest.digest, of: dataset.name)
        guard !own.hasTree, !FileSystem.exists(own.partialPath) else { return nil }
        var known = Set<String>()
        let siblings = dataset.versions.reversed().filter(\.isUsable).map(entry(of:))
        for other in await store.completeTrees(among: siblings, for: manifest) {
            for entry in other.manifest.entries where entry.size > 0 {
                known.insert(entry.kind.rawValue + entry.content)
            }
        }
        let entries = manifest.entries
        let indices = entries.indices.filter {
            entries[$0].size > 0 && !known.contains(entries[$0].kind.rawValue + entries[$0].content)
        }
        guard !indices.isEmpty else { return nil }
        let missing = Selection(indices: indices)
        _ = try await freeSpace(for: DiskUse(bytes: missing.size(in: manifest), files: 0), of: dataset)
        return missing
    }
}
