package import ClusterState
package import ControlMessages
package import FoundationEssentials
import Glibc
package import JobModel
import LinuxSystem
package import Replication
import Transport

/// The folders on this node's storages that belong to no volume.
package actor UnknownVolumes: UnknownDataStore {
    package nonisolated let kind = WireUnknownItem.Kind.volume
    private let node: NodeID
    private let replica: Replica
    /// The storage roots that are being listed, tracked so that a hung file server blocks only one background thread.
    private var rootsBeingListed: Set<String> = []
    private var folders: [String: [VolumeFolderName]] = [:]

    package init(node: NodeID, replica: Replica) {
        self.node = node
        self.replica = replica
    }

    package func unknownItems() async throws -> [WireUnknownItem] {
        let storages = await replica.state.storagesToScan(on: node)
        guard !storages.isEmpty else { return [] }
        let before = try await replica.answer(VolumeFoldersQuery(), for: node, retries: false)
        for storage in storages where rootsBeingListed.insert(storage.root).inserted {
            Task(name: "volume.scan") {
                let found = await onThread { storage.folders() }
                folders[storage.root] = found
                rootsBeingListed.remove(storage.root)
            }
        }
        let deadline = ContinuousClock.now + .seconds(10)
        while let pendingStorage = storages.first(where: { rootsBeingListed.contains($0.root) }) {
            guard .now < deadline else {
                throw RPCFailure(.unavailable, "storage '\(pendingStorage.name)' does not answer")
            }
            try await Task.sleep(for: .milliseconds(20))
        }
        // A volume may have been created or deleted meanwhile.
        let after = try await replica.answer(VolumeFoldersQuery(), for: node, retries: false)
        guard let before, let known = after?.union(before) else { return [] }
        return storages.flatMap { storage in
            (folders[storage.root] ?? []).filter { !known.contains($0.description) }.map { folder in
                var item = WireUnknownItem(kind, "\(storage.name)/\(folder)")
                item.user = folder.id.owner.rawValue
                item.detail = "\(storage.root)/\(folder)"
                return item
            }
        }
    }

    /// The folder's disk usage as JSON, or null if measuring takes too long.
    package func adoptionRecord(of item: WireUnknownItem) async throws -> Data {
        let use = await DiskUse.of([try await path(of: item)], timeout: .seconds(7))
        return try JSONEncoder().encode(use.map(QuotaMonitor.chargedBytes))
    }

    package func delete(_ item: WireUnknownItem) async throws {
        let path = try await path(of: item)
        try await tryOnThread { for folder in [path + ".recovery", path] { try FileSystem.removeAll(folder) } }
    }

    private func path(of item: WireUnknownItem) async throws -> String {
        guard let volume = item.volume else { throw RPCFailure(.invalid, "\(item.id) is not a volume") }
        return "\(try await replica.state.volumes.existingStorage(volume.storage).root)/\(volume.folder)"
    }
}

extension WireUnknownItem {
    /// The storage and folder in the ID of a volume; nil for other items.
    package var volume: (storage: String, folder: VolumeFolderName)? {
        let parts = name.split(separator: "/", maxSplits: 1).map(String.init)
        guard kind == .volume, parts.count == 2, let folder = VolumeFolderName(text: parts[1]) else { return nil }
        return (parts[0], folder)
    }
}

extension VolumeStorage {
    /// Lists the volume folders of one user or of all users, blocking the calling thread.
    func folders(of user: UserID? = nil) -> [VolumeFolderName] {
        // Skip a root that other users can access, because they could plant a symlink that redirects a deletion.
        guard let status = FileSystem.status(root), status.kind == .folder, status.user == geteuid(),
            status.mode & 0o077 == 0
        else { return [] }
        let users = user.map { [$0.rawValue] } ?? (try? FileSystem.list(root)) ?? []
        return users.flatMap { user in
            ((try? FileSystem.list("\(root)/\(user)")) ?? []).compactMap { VolumeFolderName(text: "\(user)/\($0)") }
        }
    }
}
