import Checkpointing
import ClusterState
import ControlMessages
package import Copies
import JobModel
import Methods
package import Peers
import Replication
import SubsystemCore
import SwiftProtobuf
import Synchronization
import Transport

/// The control plane's access to this node's checkpoints.
package struct CheckpointAccess: Sendable {
    let store: any CheckpointStore
    let link: any PeerLink
    let replicator: CheckpointReplicator
    let uploads: ArchiveUploads

    package init(store: any CheckpointStore, link: any PeerLink, replicator: CheckpointReplicator) {
        self.store = store
        self.link = link
        self.replicator = replicator
        uploads = ArchiveUploads { try await store.receiveArchive() }
    }
}

/// Answers `checkpoint list`, `show`, `verify` and `rm`.
struct CheckpointHandler: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let lookup: JobLookup
    let checkpoints: CheckpointAccess?
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [
            Route(.checkpointList, checkpointList), Route(.checkpointShow, checkpointShow),
            Route(streaming: .checkpointVerify, checkpointVerify), Route(.checkpointRemove, checkpointRemove),
        ]
    }

    func checkpointList(_ request: WireCheckpointListRequest, _ call: RPCCall) async throws -> WireCheckpointListReply {
        let age = await replica.staleness(on: node)
        let (state, viewer) = await (replica.state, replica.visibility)
        let jobs =
            request.hasJob
            ? [try await replica.resolve(request.job.nameOrID)]
            : Self.jobsWithCheckpoints(in: state).filter(viewer.includes)
        if !request.node.isEmpty, state.node(NodeID(rawValue: request.node)) == nil {
            throw RPCFailure.noNode(request.node, state)
        }
        var reply = WireCheckpointListReply()
        reply.ageSeconds = age
        for job in jobs.sorted(by: { $0.specification.name < $1.specification.name }) {
            for entry in state.listedCheckpoints(of: job) {
                guard request.node.isEmpty || entry.holders.contains(NodeID(rawValue: request.node)) else { continue }
                reply.checkpoints.append(Self.wire(entry, of: job))
            }
        }
        return reply
    }

    /// The jobs with checkpoints; a multi-node job (a gang) is listed once, in place of its members.
    private static func jobsWithCheckpoints(in state: ClusterState) -> [JobRecord] {
        state.jobs(in: .checkpointed).filter { $0.member?.number ?? 0 == 0 }.map { state.gang(of: $0) ?? $0 }
    }

    private static func wire(_ entry: CatalogEntry, of job: JobRecord) -> WireJobCheckpoint {
        .with {
            $0.jobID = job.id.rawValue
            $0.jobName = job.specification.name
            $0.jobState = job.state.rawValue
            $0.checkpoint = entry.wire
        }
    }

    func checkpointShow(_ request: WireCheckpointShowRequest, _ call: RPCCall) async throws -> WireCheckpointShowReply {
        let age = await replica.staleness(on: node)
        let job = try await replica.resolve(request.job.nameOrID)
        let entry = try Self.entry(request.generation, of: job)
        let state = await replica.state
        var reply = WireCheckpointShowReply()
        reply.ageSeconds = age
        let listed = state.listedCheckpoints(of: job).first { $0.generation == entry.generation }
        reply.checkpoint = Self.wire(listed ?? entry, of: job)
        reply.incarnation = entry.incarnation.rawValue
        reply.completedIterations = UInt32(clamping: entry.completedIterations)
        reply.wanted = entry.wantedCopies.map(\.rawValue)
        reply.declined = entry.copies?.declined.map(\.rawValue) ?? []
        let replicas = job.specification.checkpoint.replicas
        reply.replicas = UInt32(clamping: state.nodes.count > 1 ? replicas : 0)
        reply.isSafe = entry.seal != nil && entry.isSafe(replicas: replicas)
        reply.sealKey = entry.seal?.key ?? 0
        reply.indexSha256 = job.role.ownsCheckpointFiles ? entry.seal?.digest ?? "" : ""
        reply.damage = entry.damage ?? ""
        reply.purpose = Self.retentionMessage(of: entry, of: job, nodeCount: state.nodes.count)
        reply.otherGenerations = job.checkpoints.good.map(\.generation.rawValue).filter {
            $0 != entry.generation.rawValue
        }
        return reply
    }

    /// Explains why a checkpoint is kept, and which of its copies are missing.
    static func retentionMessage(of entry: CatalogEntry, of job: JobRecord, nodeCount: Int) -> String {
        let name = job.specification.name
        var sentences: [String] = []
        if entry.state == .damaged {
            sentences.append(
                "Cannot be restored; kept until a good one follows, or `godwit checkpoint remove` removes it."
            )
        } else if let end = job.checkpointKeptUntil {
            sentences.append("Kept until \(end.secondsText); `\(job.continueCommand)` continues '\(name)'.")
        } else if job.checkpoints.resumption?.generation == entry.generation,
            job.state == .queued || job.state == .restoring
        {
            sentences.append("'\(name)' resumes from it\(job.state == .queued ? " when capacity is free" : " now").")
        } else if job.checkpoints.newestGood?.generation == entry.generation {
            sentences.append("The newest good one: '\(name)' resumes from it when its container or its node is lost.")
        } else {
            sentences.append("An earlier one of \(job.specification.checkpoint.generations) that '\(name)' keeps.")
        }
        let replicas = job.specification.checkpoint.replicas
        if entry.state == .complete, nodeCount > 1, replicas > 0 {
            let missing = replicas + 1 - entry.holders.count
            if entry.seal == nil {
                sentences.append("It is not encrypted, so it stays on its node.")
            } else if !entry.wantedCopies.isEmpty {
                let names = entry.wantedCopies.map(\.rawValue).joined(separator: ", ")
                sentences.append("Waits for \(names) to fetch a copy.")
            } else if missing > 0 {
                sentences.append(
                    "Waits for \(missing) more cop\(missing == 1 ? "y" : "ies"): no available node can take one."
                )
            }
        }
        return sentences.joined(separator: " ")
    }

    /// The checkpoint with the given generation number or, if the number is 0, the newest complete checkpoint.
    static func entry(_ number: UInt32, of job: JobRecord) throws -> CatalogEntry {
        let name = job.specification.name
        guard number != 0 else {
            if let entry = job.checkpoints.newestGood { return entry }
            throw RPCFailure(
                .notFound,
                "'\(name)' has no good checkpoint; take one with `godwit job checkpoint \(name)` while it runs"
            )
        }
        if let entry = job.checkpoint(CheckpointGeneration(rawValue: number)), entry.isPresent { return entry }
        let generations = job.checkpoints.catalog.filter(\.isPresent).map { "\($0.generation)" }
        throw RPCFailure(
            .notFound,
            "'\(name)' has no checkpoint \(number)"
                + (generations.isEmpty ? "" : "; there are: \(generations.joined(separator: ", "))")
        )
    }

    func checkpointVerify(
        _ request: WireCheckpointVerifyRequest,
        _ replies: Replies<WireCheckpointVerifyReply>
    ) async throws {
        let job = try await lookup.managedJob(request.job, replies.call)
        let entry = try Self.entry(request.generation, of: job)
        guard let checkpoints else { throw Self.noCheckpoints(node.node) }
        let generation = entry.generation
        let parts = await replica.state.parts(of: job)
        let copies = parts.flatMap { part in
            (part.checkpoint(generation)?.holders ?? []).sorted().map {
                CopyLocation(job: part.id, member: part.member?.number, node: $0)
            }
        }
        let checks = CopyVerifications(copies)
        try await withThrowingTaskGroup(of: Bool.self) { group in
            for holder in copies {
                group.addTask(name: "checkpoint.verify") { [own = node.node] in
                    let report: @Sendable (CopyCheck) -> Void = { checks.report($0, of: holder) }
                    do {
                        if holder.node == own {
                            try await checkpoints.replicator.check(holder.job, generation, report)
                        } else {
                            try await checkpoints.link.checkCopy(
                                holder.job,
                                generation,
                                on: holder.node,
                                receiving: report
                            )
                        }
                        checks.end(holder)
                    } catch let failure as RPCFailure {
                        checks.fail(holder, failure.message)
                    } catch {
                        checks.fail(holder, "\(error)")
                    }
                    return true
                }
            }
            var runningCount = copies.count
            group.addTask(name: "checkpoint.verify.tick") {
                try await Task.sleep(for: .milliseconds(500))
                return false
            }
            while runningCount > 0, let isCheckFinished = try await group.next() {
                if isCheckFinished {
                    runningCount -= 1
                } else {
                    try await replies.send(checks.reply(generation))
                    group.addTask(name: "checkpoint.verify.tick") {
                        try await Task.sleep(for: .milliseconds(500))
                        return false
                    }
                }
            }
            group.cancelAll()
        }
        try await replies.send(checks.reply(generation))
    }

    static func noCheckpoints(_ node: NodeID) -> RPCFailure {
        RPCFailure(.unavailable, "node \(node) keeps no checkpoints; ask another agent")
    }

    func checkpointRemove(
        _ request: WireCheckpointRemoveRequest,
        _ call: RPCCall
    ) async throws -> WireCheckpointRemoveReply {
        let job = try await lookup.authorizedJob(request.job, call)
        guard request.generation != 0 else {
            throw RPCFailure(.invalid, "say which generation; `godwit checkpoint list` shows them")
        }
        let generation = CheckpointGeneration(rawValue: request.generation)
        let holders =
            await replica.state.listedCheckpoints(of: job).first { $0.generation == generation }?.holders ?? []
        let removal = CheckpointRemoval(
            job: job.id,
            generation: generation,
            isForced: request.force,
            by: call.user,
            time: now()
        )
        let acceptance = try await replica.commit(.checkpoint(.removeCheckpoint(removal)))
        var reply = WireCheckpointRemoveReply()
        reply.nodes = holders.map(\.rawValue)
        reply.message = acceptance.decisions.map(\.decision.sentence).joined(separator: " ")
        return reply
    }
}

/// One node's copy of a checkpoint or, for a multi-node job, of one member's checkpoint.
private struct CopyLocation: Sendable, Equatable {
    var job: JobID
    var member: Int?
    var node: NodeID
}

/// The progress of each node that verifies its copy.
private final class CopyVerifications: Sendable {
    private let checks: Mutex<[(copy: CopyLocation, check: CopyCheck, problem: String?)]>

    init(_ holders: [CopyLocation]) {
        checks = Mutex(holders.map { ($0, CopyCheck(), nil) })
    }

    private func change(
        _ holder: CopyLocation,
        _ body: (inout (copy: CopyLocation, check: CopyCheck, problem: String?)) -> Void
    ) {
        checks.withLock { checks in
            guard let index = checks.firstIndex(where: { $0.copy == holder }) else { return }
            body(&checks[index])
        }
    }

    func report(_ check: CopyCheck, of holder: CopyLocation) { change(holder) { $0.check = check } }

    /// Records that the holder's stream of progress reports has ended.
    func end(_ holder: CopyLocation) {
        change(holder) { if $0.check.result == nil { $0.problem = "it ended without a result" } }
    }

    func fail(_ holder: CopyLocation, _ problem: String) { change(holder) { $0.problem = problem } }

    func reply(_ generation: CheckpointGeneration) -> WireCheckpointVerifyReply {
        let checks = checks.withLock { $0 }
        return .with { reply in
            reply.generation = generation.rawValue
            reply.holders = checks.map { copy, check, problem in
                .with { holder in
                    holder.node = copy.node.rawValue
                    holder.checkedBytes = check.progress.checkedBytes
                    holder.totalBytes = check.progress.totalBytes
                    let member = copy.member.map { "member \($0): " } ?? ""
                    holder.problem = (problem ?? check.result?.problem).map { member + $0 } ?? ""
                    holder.state =
                        problem != nil
                        ? "unreachable" : check.result.map { $0.problem == nil ? "good" : "damaged" } ?? "reading"
                    holder.damagedCount = UInt64(check.result?.damagedCount ?? 0)
                    holder.isReplaced = check.isReplaced
                    holder.damaged = (check.result?.damagedRegions ?? []).map { region in
                        .with {
                            $0.file = region.file
                            $0.region = UInt64(region.region)
                            $0.offset = region.offset
                            $0.length = region.length
                        }
                    }
                }
            }
        }
    }
}
