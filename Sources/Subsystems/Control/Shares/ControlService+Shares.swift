import SubsystemCore
import JobModel
import ClusterState
import ControlMessages
import Jobs
import Methods
import Peers
import Placement
import Replication
import TLS
import Transport

// Accounts, queues, reservations and labels.
extension ControlService {
    var shareRoutes: [Route] {
        [
            Route(.accountSet, setAccount), Route(.jobSteer, steer), Route(.nodeLabel, label),
            Route(.queueReserve, reserve), Route(.queueSet, setQueue), Route(.sharesShow, showShares),
        ]
    }

    /// A job with the account, queue and longest run that it gets; refuses what these do not allow.
    func settled(_ specification: JobSpecification, _ call: RPCCall) async throws -> JobSpecification {
        try await replica.state.shares.admit(
            specification,
            of: user(call),
            isAdministrator: call.peer.right == .admin,
            at: now()
        )
    }

    /// The job of a checkpoint, without the names that may be of another user or cluster.
    func imported(_ job: JobSpecification, as id: JobID, at time: Timestamp, _ call: RPCCall) async throws -> Submission
    {
        var plain = job
        (plain.terms, plain.notify) = (SchedulingOptions(), nil)
        (plain.terms.longestRun, plain.terms.warning) = (job.terms.longestRun, job.terms.warning)
        let specification = try await settled(plain, call)
        var submission = Submission(id: id, specification: specification, submitter: user(call), time: time)
        if job.objective != nil {
            submission.admission = AdmissionSummary(
                verdict: .bestEffort,
                reason: "Its deadline is aimed at, not promised."
            )
        }
        return try await sealed(submission)
    }

    /// Refuses to let a job grow beyond the quota of its account.
    func requireQuota(for resize: Resize, of record: JobRecord) async throws {
        let state = await replica.state
        var (quota, wanted) = (Quota(), record.demand)
        let all = state.shares.rules(of: record.shareAccount).quota
        if case .pin(let vcpus) = resize.allocation, vcpus.rawValue > wanted.vcpus {
            (quota.vcpus, wanted.vcpus) = (all.vcpus, vcpus.rawValue)
        }
        let memory = resize.memory == .zero ? record.specification.resources.memory : resize.memory
        if let bytes = memory.map({ Double($0.rawValue) }), bytes > wanted.memory {
            (quota.memory, wanted.memory) = (all.memory, bytes)
        }
        if record.state.mayHaveContainer { wanted += state.usage.held(by: record.shareAccount) - record.demand }
        guard let limit = quota.exceeded(by: wanted) else { return }
        throw RPCFailure(.conflict, "account '\(record.shareAccount)' may have \(limit) at once; ask for less")
    }

    private func showShares(_ request: WireSharesShowRequest, _ call: RPCCall) async throws -> WireSharesReply {
        var reply = await shares()
        guard !request.account.isEmpty else { return reply }
        let known = reply.accounts.map { AccountID(rawValue: $0.name) }
        reply.accounts.removeAll { $0.name != request.account }
        if reply.accounts.isEmpty {
            throw Refusal.unknown("account", AccountID(rawValue: request.account), among: known)
        }
        return reply
    }

    private func setAccount(_ request: WireAccountSetRequest, _ call: RPCCall) async throws -> WireSharesReply {
        try await change { state in
            let (name, by) = (AccountID(rawValue: request.account.name), user(call))
            if request.hasHalfLifeSeconds {
                return .setHalfLife(try Duration(limit: request.halfLifeSeconds) ?? .zero, by: by, time: now())
            }
            if request.remove { return .removeAccountShare(name, by: by, time: now()) }
            return .setAccountShare(try state.shares.rules(of: name).changed(by: request), by: by, time: now())
        }
        return await shares()
    }

    private func setQueue(_ request: WireQueueSetRequest, _ call: RPCCall) async throws -> WireSharesReply {
        try await change { state in
            let name = QueueID(rawValue: request.queue.name)
            if request.remove { return .removeQueue(name, by: user(call), time: now()) }
            let queue = state.shares.queue(name) ?? JobQueue(name: name)
            return .setQueue(try queue.changed(by: request), by: user(call), time: now())
        }
        return await shares()
    }

    private func label(_ request: WireNodeLabelRequest, _ call: RPCCall) async throws -> WireNodeLabelReply {
        let name = NodeID(rawValue: request.node)
        try await change { state in
            guard rooms(state)[name] != nil else { throw RPCFailure.noNode(request.node, state) }
            let labels = try state.shares.labels(of: name).setting(
                request.labels,
                removing: request.removeLabels,
                called: "label"
            )
            return .labelNode(name, labels: labels, by: user(call), time: now())
        }
        var reply = WireNodeLabelReply()
        reply.labels = await replica.state.shares.labels(of: name).wire
        return reply
    }

    private func reserve(_ request: WireQueueReserveRequest, _ call: RPCCall) async throws -> WireSharesReply {
        try await change { state in
            if request.remove {
                return .unreserve(ReservationID(rawValue: request.reservation.name), by: user(call), time: now())
            }
            var new = try Reservation(request.reservation)
            let rooms = rooms(state)
            if request.allNodes {
                let chosen = rooms.filter { $1.labels.has(request.labels) }.keys
                new.nodes = Set(new.nodes + chosen).sorted()
            }
            for name in new.nodes {
                guard let room = rooms[name] else { throw RPCFailure.noNode(name.rawValue, state) }
                try state.shares.requireRoom(for: new, on: name, of: room.amounts)
            }
            if !request.force { try requireNoDeadline(in: new, state) }
            return .reserve(new, by: user(call), time: now())
        }
        return await shares()
    }

    private func requireNoDeadline(in new: Reservation, _ state: ClusterState) throws {
        for job in state.activeJobs + state.waitingDeadlineJobs
        where job.hasPromise && job.metDeadline == nil {
            // One that waits may need any node that it is allowed on.
            let places =
                job.state != .queued || job.assignment != nil
                ? job.occupiedNodes
                : new.nodes.filter {
                    state.node($0).flatMap { UnschedulableReason.constraint(of: job.specification, on: $0) } == nil
                }
            guard let deadline = job.deadline, deadline > max(new.start, now()),
                job.specification.terms.reservation != new.name,
                let place = places.first(where: new.nodes.contains)
            else { continue }
            throw RPCFailure(
                .conflict,
                "job '\(job.specification.name)' on node \(place) was promised its deadline, \(deadline); begin the "
                    + "reservation after that, or say --force"
            )
        }
    }

    /// One at a time, and not beside the admission of a deadline: each builds on what the one before has set.
    private func change(_ command: @escaping @Sendable (ClusterState) throws -> ShareCommand) async throws {
        try await controller.submissions.run { _ = try await propose(.share(command(replica.state))) }
    }

    private func shares() async -> WireSharesReply {
        let state = await replica.state
        return WireSharesReply(state, rooms: Array(rooms(state).values), at: now())
    }

    /// Of all nodes; an agent that is alone has no record.
    private func rooms(_ state: ClusterState) -> [NodeID: NodeRoom] {
        let own = controller.settings
        var rooms = [
            node.node: NodeRoom(
                own.capacity,
                own.memory,
                own.devices.count,
                state.shares.labels(of: node.node) + own.labels
            )
        ]
        for record in state.nodes where record.state != .left {
            rooms[record.node] = NodeRoom(record.vcpus, record.memory, record.deviceCount, record.allLabels)
        }
        return rooms
    }
}

/// What a node has for jobs, and what it is called by.
struct NodeRoom {
    let amounts: Amounts
    let labels: [Label]

    init(_ vcpus: VCPUCount, _ memory: ByteCount, _ gpus: Int, _ labels: [Label]) {
        amounts = Amounts(vcpus: vcpus.rawValue, memory: Double(memory.rawValue), gpus: Double(gpus))
        self.labels = labels
    }
}
