import ClusterState
import ControlMessages
import DatasetFiles
import Files
import FoundationEssentials
import JobModel
import Jobs
import LinuxSystem
import Methods
import Peers
import Replication
import SwiftProtobuf
import Synchronization
import Transport
import Waiting

// Saves a volume as a version of a dataset, and restores it from one. No file passes through the user's machine.
extension VolumeFileService {
    private static let lossWarning = "a dataset keeps no owners, hard links or modes other than 'executable'"

    func copy(_ wire: WireVolumeTicket, _ replies: Replies<WireVolumeCopyReply>) async throws {
        let progress = Progress()
        let reporter = Task(name: "volume.copy") {
            while true {
                try await Task.sleep(for: .milliseconds(500))
                var reply = WireVolumeCopyReply()
                reply.doneBytes = UInt64(clamping: progress.transferredBytes)
                reply.totalBytes = UInt64(clamping: progress.total ?? 0)
                try await replies.send(reply)
            }
        }
        defer { reporter.cancel() }
        let last = try await redeem(wire, for: [.save, .restore], replies.call) { ticket, permit in
            guard case .save(let name, _) = ticket.access.purpose else {
                return try await restore(ticket, permit, progress)
            }
            return try await save(to: name, ticket, permit, progress)
        }
        reporter.cancel()
        _ = await reporter.result
        try await replies.send(last)
    }

    // MARK: Saving

    private func save(
        to name: DatasetID,
        _ ticket: Ticket,
        _ permit: VolumePermit,
        _ progress: Progress
    ) async throws -> WireVolumeCopyReply {
        let request = ticket.order.request
        let user = ticket.access.id.owner
        _ = try await content.writableDataset(name.rawValue, by: user)
        let (tree, listed, skipped) = try await onStorage(of: permit) { proceed in
            let tree = try permit.tree()
            let (entries, skipped) = try tree.walk(excluding: request.exclude, proceed: proceed)
            return (tree, entries, skipped)
        }
        guard listed.contains(where: \.isFile) else { throw VolumeTree.nothingToSave }
        let read = try await onStorage(of: permit) { proceed in
            let total: Int64 = listed.reduce(0) { $0 + min($1.size, 1 << 43) }
            let entries = try SourceFolder(tree.root).hashed(listed) {
                progress.update($0, of: total)
                try proceed()
            }
            return try Manifest(entries: entries)
        }
        // Files may have been withdrawn meanwhile.
        let dataset = try await content.writableDataset(name.rawValue, by: user)
        let manifest = try await content.nextVersion(read, of: dataset)
        if !request.allowWithdrawn { try dataset.refuseWithdrawnFiles(in: manifest) }
        try await content.storeContent(manifest, of: dataset) { target, missing, requireSpace in
            progress.update(0, of: missing.size(in: manifest))
            let reader = ContentReader(missing, of: manifest, in: SourceFolder(tree.root))
            try await WritePipeline.fill(target, with: missing) { pipeline in
                while let piece = try await self.onStorage(of: permit, { _ in try reader.next() }) {
                    try requireSpace(.zero)
                    try await pipeline.add(piece)
                    progress.add(Int64(piece.count))
                }
            }
        }
        var reply = WireVolumeCopyReply()
        reply.warnings = [Self.lossWarning]
        // A job may have started, or a file may have been put, since the first listing.
        if try await onStorage(of: permit, { try tree.walk(excluding: request.exclude, proceed: $0).entries }) != listed
        {
            guard request.allowInUse else {
                throw RPCFailure(.conflict, "the volume has changed while it was saved; try again")
            }
            reply.warnings.append("the volume has changed while it was saved, so its files may not fit together")
        }
        if let first = skipped.first {
            reply.warnings.append("pipes, sockets and devices are left out (\(skipped.count)), such as '\(first)'")
        }
        keep(Ticket(order: ticket.order, access: ticket.access, saved: DatasetContent(manifest)))
        reply.version = WireDatasetTransferReply(DatasetContent(manifest))
        return reply
    }

    /// Tells the leader what a save has stored, unless a withdrawal has come in between.
    func describeSaved(_ id: String) async throws -> WireVolumeOrderReply {
        let ticket = try ticket(id) { $0.saved != nil }
        guard let saved = ticket.saved, case .save(let name, _) = ticket.access.purpose else {
            throw Self.expiredTicket
        }
        let entry = content.store.entry(saved.manifest, of: name)
        guard try await entry.purgeCount >= content.dataset(name).purgeCount(for: saved.manifest), entry.hasTree else {
            throw Self.expiredTicket
        }
        entry.touch()
        var reply = WireVolumeOrderReply()
        reply.access = try JSONEncoder().encode(ticket.access)
        reply.saved = WireDatasetTransferReply(saved)
        return reply
    }

    // MARK: Restoring

    private func restore(
        _ ticket: Ticket,
        _ permit: VolumePermit,
        _ progress: Progress
    ) async throws -> WireVolumeCopyReply {
        let access = ticket.access
        let version = try await sourceVersion(of: access)
        let manifest = try await manifest(of: version, from: ticket.order.source)
        let usedBytes: Int64 = manifest.entries.reduce(VolumeTree.chargedBytes(ofSize: 0)) {
            $0 + VolumeTree.chargedBytes(ofSize: $1.size)
        }
        try permit.volume.requireQuota(for: usedBytes)
        let staged = try await stage(usedBytes, beside: permit)
        let target = TargetFolder(root: staged.newPath, manifest: manifest)
        // Neither this call nor the flush shows its progress, so their time grows with the work.
        let longTimeout = Duration.seconds(60 + manifest.entries.count / 100 + Int(min(usedBytes >> 23, 3600)))
        let missing = try await onStorage(of: permit, timeout: longTimeout) { _ in
            try FileSystem.createFolder(staged.newPath, mode: 0o700)
            return try target.prepare()
        }
        let writer = ContentWriter(missing, into: target)
        try await fetch(files: true, from: ticket.order.source) { piece in
            try await self.onStorage(of: permit) { _ in try withExtendedLifetime(staged) { try writer.append(piece) } }
            progress.update(writer.receivedBytes, of: version.content.size.rawValue)
        }
        try writer.finish()
        try await onStorage(of: permit, timeout: longTimeout) { proceed in
            target.applyTimes()
            let rights = try InheritedRights(of: permit.tree().root)
            // Backwards, so that a folder is changed after its content.
            for entry in manifest.entries.reversed() {
                try proceed()
                try rights.apply(to: "\(staged.newPath)/\(entry.path)", as: entry.kind)
            }
            try TargetFolder.flush(staged.newPath)
        }
        try await locks.run(access.id) {
            // The unchanged report comes first, so that a node that is cut off changes nothing.
            try await report(self.permit(access).volume.used.rawValue, of: access)
            let latest = try await self.permit(access)
            try latest.volume.requireQuota(for: usedBytes)
            // A caller who leaves now must not prevent the report.
            try await Task(name: "volume.restore") {
                let replaces = ticket.order.request.replace
                let trash: String? = replaces ? try await trashFolder(for: access, latest) : nil
                try await onStorage(of: latest, timeout: longTimeout) { proceed in
                    try latest.tree().replaceAll(by: staged, replaces: replaces, keepingIn: trash, proceed: proceed)
                }
                await bestEffort("report a volume's usage", of: access.id) { try await report(usedBytes, of: access) }
            }.value
        }
        var reply = WireVolumeCopyReply()
        reply.version = WireDatasetTransferReply(version.id.name, version)
        reply.warnings = [
            Self.lossWarning + "; the files have the owner and the permissions of the volume's top folder"
        ]
        return reply
    }

    /// Creates a volume in the trash for the files that a restore replaces; returns its folder, if one is needed.
    private func trashFolder(for access: VolumeAccess, _ permit: VolumePermit) async throws -> String? {
        let isEmpty = try await onStorage(of: permit) { _ in
            let root = try permit.folder.open()
            return try withExtendedLifetime(root) { try FileSystem.list(root.path, limit: 1).isEmpty }
        }
        return isEmpty ? nil : try await trashFolder(for: permit.volume.used.rawValue, replacedBy: access, permit)
    }

    /// The folder of a volume in the trash that takes these bytes; nil if the cluster has no trash.
    func trashFolder(for bytes: Int64, replacedBy access: VolumeAccess, _ permit: VolumePermit) async throws -> String?
    {
        guard await content.replica.state.hasNewestFormat else { return nil }
        let command = Command.trash(.trashVolumeFiles(access: access, time: content.now()))
        if let refusal = try await content.replica.propose(command).refusal { throw refusal }
        guard let volume = try await self.permit(access).trashed else { throw Self.expiredTicket }
        let folder = VolumeFolder(volume: volume, storage: permit.storage)
        try await onStorage(of: permit) { _ in try folder.create() }
        try await report(volume.used.rawValue + bytes, of: VolumeAccess(to: volume, for: .list, on: node))
        return folder.path
    }

    private func manifest(of version: DatasetVersion, from source: WireVolumeTicket) async throws -> Manifest {
        let received = Shared<[UInt8]>([])
        try await fetch(files: false, from: source) { piece in
            try received.value.withLock { bytes in
                bytes += piece
                guard bytes.count <= Manifest.byteLimit else { throw Manifest.tooLargeError }
            }
        }
        let manifest = try await tryOnThread { try Manifest(bytes: received.value.withLock { $0 }) }
        guard manifest.digest == version.content.manifest else { throw ContentError("the manifest is damaged") }
        return manifest
    }

    private func fetch(
        files: Bool,
        from source: WireVolumeTicket,
        receive: @escaping @Sendable (Data) async throws -> Void
    ) async throws {
        var request = WireVolumeFetchRequest()
        request.ticket = source.id
        request.files = files
        let holder = NodeID(rawValue: source.node)
        if holder == node { return try await supply(request, to: node, receive) }
        try await content.link.stream(.volumeFetch, request, from: holder) { try await receive($0.data) }
    }

    // MARK: The source of a restore

    /// The version that is restored, if the volume's owner may still read it.
    func sourceVersion(of access: VolumeAccess) async throws -> DatasetVersion {
        guard case .restore(let id) = access.purpose else { throw Self.expiredTicket }
        return try await content.retryingCheck(of: id.name) {
            try $0.readableVersion(DatasetReference(id.name, id.number), for: access.id.owner, at: content.now())
        }
    }

    func handleFetch(_ request: WireVolumeFetchRequest, _ replies: Replies<WireDatasetPiece>) async throws {
        try await content.mappingErrors {
            try await supply(request, to: replies.call.request.callingNode()) { piece in
                try await replies.send(.with { $0.data = piece })
            }
        }
    }

    private func supply(
        _ request: WireVolumeFetchRequest,
        to reader: NodeID,
        _ send: (Data) async throws -> Void
    ) async throws {
        let ticket = try ticket(request.ticket) { $0.order.isSource && $0.access.node == reader }
        let version = try await sourceVersion(of: ticket.access)
        let entry = content.entry(of: version)
        let manifest = try await entry.manifest()
        guard request.files else {
            for piece in manifest.pieces { try await send(piece) }
            return
        }
        try await content.cacheBucket(of: version, key: Array(ticket.order.key), Progress())
        let shared = try await content.sharedFolder(of: version)
        try await shared?.requireUnchanged(manifest)
        let folder = try shared ?? GuardedFolder(handle: PathDescriptor(entry.treePath), unixUser: nil)
        let all = Selection(indices: manifest.entries.indices.filter { manifest.entries[$0].size > 0 })
        let files = ContentReader(all, of: manifest, in: SourceFolder(folder.handle))
        var lastCheck = ContinuousClock.now
        while let piece = try await folder.withCredentials({ try files.next() }) {
            if lastCheck + .seconds(1) <= .now {
                _ = try await sourceVersion(of: ticket.access)
                entry.touch()
                lastCheck = .now
            }
            try await send(piece)
        }
    }
}
