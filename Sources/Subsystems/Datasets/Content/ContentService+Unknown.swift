import ClusterState
package import ControlMessages
import DatasetFiles
package import FoundationEssentials
import JobModel
package import Jobs
import LinuxSystem
import Logging
import Replication
import Synchronization

// Dataset versions that are on this node's disk but not in the catalog. An administrator can adopt (re-register) or
// delete them.
extension ContentService: UnknownDataStore {
    package var kind: WireUnknownItem.Kind { .dataset }

    /// Writes each version's metadata beside its files, so that it can be adopted if the cluster state is lost.
    ///
    /// It blocks its thread.
    func writeMetadata(by table: DatasetTable) {
        let writtenNotes = reconcileState.withLock(\.writtenMetadata)
        var notes: [ContentStore.Entry: DatasetSidecar] = [:]
        for entry in store.entries() where entry.hasManifest {
            guard let dataset = table[entry.name], let version = table.keptVersion(in: entry) else { continue }
            let note = DatasetSidecar(version, of: dataset, in: table)
            do {
                if FileSystem.exists(entry.draftMarker) || writtenNotes[entry] ?? entry.versionMetadata != note {
                    try entry.write(note)
                }
                notes[entry] = note
            } catch {
                logger.warning("dataset.note.failed", metadata: ["version": "\(version.id)", "error": "\(error)"])
            }
        }
        reconcileState.withLock { [notes] in $0.writtenMetadata = notes }
    }

    private func unknownEntries() async throws -> [ContentStore.Entry] {
        guard FileSystem.exists(store.folder) else { return [] }
        let names = await storedNames()
        let table = try await replica.state(withDatasets: names, on: node, retries: false).datasets
        return await onThread { [store, node] in
            store.entries().filter { names.contains($0.name) && $0.isUnknownVersion(in: table, on: node) }
        }
    }

    package func unknownItems() async throws -> [WireUnknownItem] {
        try await unknownEntries().map { entry in
            let note = entry.versionMetadata
            var item = WireUnknownItem(kind, entry.itemName)
            item.user = note?.dataset.owner.rawValue ?? ""
            item.detail = note?.version.id.description ?? ""
            item.sizeBytes = note?.version.content.size.rawValue ?? 0
            item.timeUnixSeconds = (note?.version.created ?? entry.manifestTime).seconds
            return item
        }
    }

    package func adoptionRecord(of item: WireUnknownItem) async throws -> Data {
        guard let entry = try await unknownEntries().first(where: { $0.itemName == item.name }) else {
            throw ContentError("it is no longer unknown")
        }
        let manifest = try await entry.manifest()
        let state = try await replica.state(withDataset: entry.name, on: node)
        let existingDataset = state.datasets[entry.name]
        do { try existingDataset?.refuseWithdrawnFiles(in: manifest) } catch {
            throw ContentError("it may hold files that were withdrawn, so it can only be deleted")
        }
        if let note = entry.versionMetadata { return try JSONEncoder().encode(note) }
        // The leader fills in a missing owner.
        let dataset =
            existingDataset ?? Dataset(name: entry.name, owner: UserID(rawValue: ""), created: entry.manifestTime)
        let site = state.node(node).map { [$0.site] } ?? []
        let sites = try await replica.answer(RestrictedDataQuery(sites: site), for: node) ? site : nil
        let note = DatasetSidecar(DatasetContent(manifest), of: dataset, created: entry.manifestTime, sites: sites)
        return try JSONEncoder().encode(note)
    }

    package func delete(_ item: WireUnknownItem) async throws {
        for entry in try await unknownEntries() where entry.itemName == item.name { try store.discard(entry.path) }
        try await collectGarbage(evictingDownTo: store.cacheLimit)
    }
}

extension ContentStore.Entry {
    fileprivate var itemName: String { "\(name)/\(digest.prefix(12))" }
    fileprivate var manifestTime: Timestamp { FileSystem.status(path + "/manifest")?.modified ?? .epoch }
}

extension DatasetTable {
    /// The newest version with an entry's manifest that has not been withdrawn or removed.
    func keptVersion(in entry: ContentStore.Entry) -> DatasetVersion? {
        self[entry.name]?.versions.last { $0.keepsFiles && $0.content.manifest == entry.digest }
    }
}
