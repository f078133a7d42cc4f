import ClusterState
import ControlMessages
import FoundationEssentials
package import JobModel
package import Jobs
import LinuxSystem
import Methods
package import Peers
import Replication
package import SubsystemCore
import SwiftProtobuf
import TLS
import Transport

extension Subsystem {
    /// Lists, adopts and deletes the unknown data of all nodes.
    package static func unknownDataRequests(
        on node: NodeID,
        service: UnknownDataService,
        link: any PeerLink,
        secrets: JobSecrets,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let handler = UnknownDataHandler(node: node, service: service, link: link, secrets: secrets, now: now)
        let routes = [
            Route(.unknownList, handler.list), Route(.unknownAdopt, handler.adopt),
            Route(.unknownDelete, handler.delete),
        ]
        return Subsystem("adoption", routes: routes)
    }
}

/// Answers `godwit cluster unknown` on the leader.
///
/// Unknown data is checkpoints, datasets and volumes that are on a node's disk but missing from the cluster state.
struct UnknownDataHandler: Sendable {
    /// One node's description of an item, as JSON.
    private typealias Report = (node: NodeID, record: Data)

    let node: NodeID
    let service: UnknownDataService
    let link: any PeerLink
    let secrets: JobSecrets
    let now: @Sendable () -> Timestamp

    private var replica: Replica { secrets.replica }

    func list(_ request: WireUnknownListRequest, _ call: RPCCall) async throws -> WireUnknownReply {
        let nodes = await replica.state.nodes.filter { $0.state == .active || $0.state == .lost && $0.owner == nil }
        let replies = try await nodes.concurrentMap(limit: PeerQueries.limit) { await list(request.id, on: $0) }
        // A lagging follower may report a new volume as unknown.
        let folders = await replica.state.volumes.folderNames
        var items: [String: WireUnknownItem] = [:]
        for item in replies.flatMap(\.items).sorted(by: { $0.timeUnixSeconds > $1.timeUnixSeconds }) {
            if let volume = item.volume, folders.contains(volume.folder) { continue }
            let others = items[item.id]?.nodes ?? []
            items[item.id, default: item].nodes = (others + item.nodes).sorted()
        }
        var reply = WireUnknownReply()
        reply.items = Array(items.values)
        reply.warnings = replies.flatMap(\.warnings)
        return reply.bounded
    }

    private func list(_ id: String, on record: NodeRecord) async -> WireUnknownReply {
        guard record.state == .active, var reply = try? await sendOrder(.list, id, on: record.node) else {
            return .with {
                $0.warnings = [
                    "Node \(record.node) does not answer or runs an older release, so its data is not listed."
                ]
            }
        }
        // A user-owned node stores no datasets or volumes, and must not be able to forge them for other users.
        if record.owner != nil { reply.items.removeAll { $0.kind == .dataset || $0.kind == .volume } }
        for index in reply.items.indices { reply.items[index].nodes = [record.node.rawValue] }
        return reply
    }

    func delete(_ request: WireUnknownDeleteRequest, _ call: RPCCall) async throws -> WireUnknownReply {
        var reply = try await find(request.id, call)
        let what = "Asked to delete the unknown data \(request.id.prefix(300))."
        _ = try await replica.commit(.trust(.auditEntry(by: call.user.rawValue, what: what, time: now())))
        // The nodes delete one at a time, since they may share a folder.
        for holder in reply.items[0].nodes {
            _ = try await sendOrder(.delete, request.id, on: NodeID(rawValue: holder))
        }
        reply.message = "\(request.id) is deleted"
        return reply
    }

    func adopt(_ request: WireUnknownAdoptRequest, _ call: RPCCall) async throws -> WireUnknownReply {
        var reply = try await find(request.id, call)
        let item = reply.items[0]
        let holders = item.nodes.prefix(item.kind == .volume ? 1 : 16).map(NodeID.init(rawValue:))
        var reports: [Report] = []
        for holder in holders {
            reports += try await sendOrder(.describe, item.id, on: holder).items.prefix(1).map { (holder, $0.record) }
        }
        guard let first = reports.first else { throw Self.notFound(item.id) }
        let outcome: String
        if let volume = item.volume {
            outcome = try await adopt(volume.folder, on: volume.storage, first, by: call.user)
        } else if item.kind == .dataset {
            outcome = try await adoptVersion(item, reports, owner: request.user, by: call.user)
        } else {
            outcome = try await adoptCheckpoints(item, reports, like: request.like, by: call.user)
        }
        reply.message = "\(item.id) is adopted: \(outcome)"
        return reply
    }

    private func adopt(
        _ folder: VolumeFolderName,
        on storage: String,
        _ report: Report,
        by user: UserID
    ) async throws -> String {
        let used = try JSONDecoder().decode(ByteCount?.self, from: report.record)
        let measurement = Volume.Measurement(used: used ?? .zero, node: report.node, time: now())
        let command = VolumeCommand.adoptVolume(
            id: folder.id,
            number: folder.number,
            storage: storage,
            measurement: measurement,
            by: user
        )
        _ = try await replica.commit(.volume(command))
        let volume = try await replica.state.volumes.existingVolume(folder.id)
        return "volume \(volume.id) has a quota of \(volume.quota)"
            + (volume.sites.map { ", and is restricted to \($0.siteNames)" } ?? "")
            + (used == nil ? "; it took too long to measure, so set its quota with `godwit volume resize`" : "")
    }

    private func adoptVersion(
        _ item: WireUnknownItem,
        _ reports: [Report],
        owner: String,
        by user: UserID
    ) async throws -> String {
        let notes = try reports.map { try JSONDecoder().decode(DatasetSidecar.self, from: $0.record) }
        // Prefer a note that marks the version as withdrawn, since some nodes may have missed the withdrawal.
        var note = notes.first { $0.version.withdrawal != nil } ?? notes[0]
        let name = note.dataset.name
        let version = note.version
        guard item.name.hasPrefix("\(name)/") else {
            throw RPCFailure(.conflict, "the metadata of \(item.id) names another dataset; copy its files by hand")
        }
        if note.dataset.owner.rawValue.isEmpty {
            guard isDNSLabel(owner) else { throw RPCFailure(.invalid, "name the owner of \(item.id) with --user") }
            let dataset = Dataset(name: name, owner: UserID(rawValue: owner), created: version.created)
            note = DatasetSidecar(version.content, of: dataset, created: version.created, sites: version.sites)
        }
        _ = try await replica.commit(
            .dataset(.adoptDatasetVersion(note, holders: reports.map(\.node), by: user, time: now()))
        )
        let added = await replica.state.datasets[name]?.versions.last { $0.content == version.content }
        return "it is \(added?.id ?? version.id)"
    }

    private func adoptCheckpoints(
        _ item: WireUnknownItem,
        _ reports: [Report],
        like: String,
        by user: UserID
    ) async throws -> String {
        let state = await replica.state
        var entries: [CatalogEntry] = []
        for report in reports {
            entries += try JSONDecoder().decode([CatalogEntry].self, from: report.record).suffix(32).filter { entry in
                // A new key may have reused the number of a lost key, so accept only a key older than the checkpoint.
                let key = entry.seal.flatMap { state.checkpointKey($0.key) }
                return entry.node == report.node && key.map { $0.time <= entry.taken } == true
            }
        }
        guard !entries.isEmpty else {
            throw RPCFailure(.conflict, "\(item.id) is damaged, or the cluster lacks its key; it can only be deleted")
        }
        var adoption = CheckpointAdoption(job: JobID(rawValue: item.name), entries: entries, by: user, time: now())
        if state.job(adoption.job) == nil, adoption.job.parentAndIndex.flatMap({ state.job($0.parent) }) == nil {
            adoption.submission = try await submission(for: item, like: like)
        }
        _ = try await replica.commit(.checkpoint(.adoptCheckpoints(adoption)))
        return "job '\(await replica.state.job(adoption.job)?.specification.name ?? item.name)' resumes from it"
    }

    /// Builds a submission for a job that is missing from the cluster state.
    ///
    /// The job keeps its old ID, because the encryption key of its checkpoints is derived from that ID.
    ///
    /// The specification is copied from the job named by `like`, since a node could supply a forged specification.
    private func submission(for item: WireUnknownItem, like: String) async throws -> Submission {
        let id = JobID(rawValue: item.name)
        guard isDNSLabel(id.rawValue), id.parentAndIndex == nil else {
            throw RPCFailure(.conflict, "\(item.id) belongs to a child of a forgotten job; it can only be deleted")
        }
        guard !like.isEmpty else {
            throw RPCFailure(
                .conflict,
                "the cluster has forgotten the job of \(item.id); have its owner submit it again with `hold: true` and "
                    + "cancel it, then name that job with --like"
            )
        }
        let templateJob = try await replica.resolve(like)
        guard item.user.isEmpty || item.user == templateJob.submitter.rawValue else {
            throw RPCFailure(.conflict, "\(item.id) holds memory of \(item.user); name a job of that user with --like")
        }
        guard !templateJob.hasRedactedEnvironment, !templateJob.hasRedactedFields else {
            throw RPCFailure(.conflict, "job \(templateJob.id) is archived without its environment; submit it again")
        }
        let specification = try await secrets.decrypted(templateJob).standalone
        return try await secrets.encrypted(
            Submission(
                id: id,
                specification: specification,
                submitter: templateJob.submitter,
                time: now(),
                account: templateJob.account
            )
        )
    }

    /// Lists only the item with this ID, and throws if no node reports it.
    private func find(_ id: String, _ call: RPCCall) async throws -> WireUnknownReply {
        var reply = try await list(.with { $0.id = id }, call)
        reply.items.removeAll { $0.id != id }
        guard !reply.items.isEmpty else { throw Self.notFound(id) }
        return reply
    }

    private static func notFound(_ id: String) -> RPCFailure {
        RPCFailure(.notFound, "no node reports unknown data '\(id.prefix(300))'; see `godwit cluster unknown list`")
    }

    private func sendOrder(
        _ step: WireUnknownOrder.Step,
        _ id: String,
        on holder: NodeID
    ) async throws -> WireUnknownReply {
        var order = WireUnknownOrder()
        order.step = step
        order.id = id
        return holder == node
            ? try await service.perform(order) : try await link.call(.unknownOrder, order, on: holder)
    }
}
