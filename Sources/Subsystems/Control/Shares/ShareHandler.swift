import Peers
import ClusterState
import ControlMessages
import JobModel
import Jobs
import Methods
import Placement
import Replication
import SubsystemCore
import Transport
import Waiting

/// Shows and changes accounts, queues, reservations, licences and node labels.
struct ShareHandler: Sendable {
    let replica: Replica
    let controller: NodeController
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [
            Route(.accountSet, setAccount), Route(.nodeLabel, label), Route(.queueReserve, reserve),
            Route(.queueSet, setQueue), Route(.sharesShow, showShares), Route(.licenceSet, setLicence),
        ]
    }

    private func showShares(_ request: WireSharesShowRequest, _ call: RPCCall) async throws -> WireSharesReply {
        var reply = await shares()
        if case let viewer = await replica.visibility, viewer.isRestricted {
            let table = await replica.state.shares
            reply.accounts.removeAll {
                let account = table.effectiveSettings(of: AccountID(rawValue: $0.name))
                return account.name != ShareAccount.defaultName && !account.hasMember(call.user)
                    && !account.isTaught(by: call.user)
            }
        }
        guard !request.account.isEmpty else { return reply }
        let known = reply.accounts.map { AccountID(rawValue: $0.name) }
        reply.accounts.removeAll { $0.name != request.account }
        if reply.accounts.isEmpty {
            throw Refusal.unknown("account", AccountID(rawValue: request.account), among: known)
        }
        return reply
    }

    private func setAccount(_ request: WireAccountSetRequest, _ call: RPCCall) async throws -> WireSharesReply {
        let changesMembers = !(request.account.members + request.removeMembers + request.account.teachers).isEmpty
        let before = await replica.state.shares.account(AccountID(rawValue: request.account.name))
        try await change { state in
            let name = AccountID(rawValue: request.account.name)
            let by = call.user
            if request.hasHalfLifeSeconds {
                return .setHalfLife(try Duration(limit: request.halfLifeSeconds) ?? .zero, by: by, time: now())
            }
            if request.remove { return .removeAccountShare(name, by: by, time: now()) }
            return .setAccountShare(
                try state.shares.effectiveSettings(of: name).changed(by: request),
                by: by,
                time: now()
            )
        }
        var reply = await shares()
        if changesMembers { reply.warnings = Self.warnings(after: request, was: before, in: await replica.state) }
        if request.account.hasQuota || !request.account.sites.isEmpty {
            let name = AccountID(rawValue: request.account.name)
            let state = await replica.state
            func isAffected(_ job: JobRecord) -> Bool {
                job.shareAccount == name
                    || (name == ShareAccount.defaultName && state.shares.account(job.shareAccount) == nil)
            }
            if !request.account.sites.isEmpty {
                reply.warnings += Self.siteWarnings(for: state.shares.effectiveSettings(of: name), state, isAffected)
            }
            reply.warnings += await deadlineWarnings(for: isAffected)
        }
        return reply
    }

    /// Warns about sites that may be mistyped, and about work that runs outside an account's sites.
    private static func siteWarnings(
        for account: ShareAccount,
        _ state: ClusterState,
        _ isAffected: (JobRecord) -> Bool
    ) -> [String] {
        let known = state.knownSites.union(state.machines.classes.map(\.site))
        var warnings = (account.sites ?? []).filter { !known.contains($0.site) }.map {
            "Site \($0.site) has no node and no machine class. `godwit site list` shows all sites."
        }
        let outside = state.jobs(in: .active).filter { job in
            isAffected(job) && job.occupiedNodes.compactMap(state.node).contains { !account.allows($0.site) }
        }
        guard !outside.isEmpty else { return warnings }
        let names = outside.prefix(20).map { "\($0.submitter)/\($0.specification.name)" }.joined(separator: ", ")
        let rest = outside.count > 20 ? " and \(outside.count - 20) more" : ""
        warnings.append(
            "These jobs stay at other sites until they end, or `godwit job migrate` moves them: \(names)\(rest)."
        )
        return warnings
    }

    /// Warns about the jobs of removed members, and about a user who became a member implicitly.
    private static func warnings(
        after request: WireAccountSetRequest,
        was old: ShareAccount?,
        in state: ClusterState
    ) -> [String] {
        let name = request.account.name
        var warnings: [String] = []
        let isListed = state.shares.account(AccountID(rawValue: name))?.members.contains(UserID(rawValue: name)) == true
        if isListed, old?.isGroup != true, !request.account.members.contains(name) {
            warnings.append("The user \(name) is a member too, since it was that user's personal account.")
        }
        let removedMembers = Set(request.removeMembers)
        guard !removedMembers.isEmpty else { return warnings }
        let work = state.topLevelJobs {
            $0.shareAccount.rawValue == name && removedMembers.contains($0.submitter.rawValue)
        }
        guard !work.isEmpty else { return warnings }
        let names = work.prefix(20).map { "\($0.submitter)/\($0.specification.name)" }.joined(separator: ", ")
        let rest = work.count > 20 ? " and \(work.count - 20) more" : ""
        let effect =
            "Running jobs may finish, services are paused, nothing else starts, and jobs that need its grants fail."
        return warnings + ["Former members have work in this account: \(names)\(rest). \(effect)"]
    }

    private func setQueue(_ request: WireQueueSetRequest, _ call: RPCCall) async throws -> WireSharesReply {
        try await change { state in
            let name = QueueID(rawValue: request.queue.name)
            if request.remove { return .removeQueue(name, by: call.user, time: now()) }
            let queue = state.shares.queue(name) ?? JobQueue(name: name)
            return .setQueue(try queue.changed(by: request), by: call.user, time: now())
        }
        var reply = await shares()
        reply.warnings = await deadlineWarnings { $0.specification.scheduling.queue?.rawValue == request.queue.name }
        let lockedJobs = await replica.state.topLevelJobs {
            $0.blockers.lock == .queueClosed && $0.specification.scheduling.queue?.rawValue == request.queue.name
        }
        reply.warnings += lockedJobs.prefix(10).map {
            "'\($0.specification.name)' of account '\($0.shareAccount)' starts nothing more in this queue."
        }
        return reply
    }

    private func setLicence(_ request: WireLicenceSetRequest, _ call: RPCCall) async throws -> WireSharesReply {
        guard request.hasTotal != request.remove else { throw RPCFailure(.invalid, "give either a total or remove") }
        let name = request.name
        let total = Int(request.total)
        let before = await replica.state.shares.licences.total(of: name)
        try await change { _ in .setLicence(name: name, total: request.remove ? nil : total, by: call.user, time: now())
        }
        var reply = await shares()
        guard total < before else { return reply }
        let state = await replica.state
        reply.warnings = await deadlineWarnings { $0.specification.licenceCount(of: name) > 0 }
        if case let used = state.usedLicences(name), used > total {
            reply.warnings.append("Jobs hold \(used) of licence '\(name)', and keep them until they end.")
        }
        let blocked = state.topLevelJobs { !$0.holdsLicences && $0.specification.licenceCount(of: name) > total }
        reply.warnings += blocked.prefix(10).map {
            "'\($0.specification.name)' needs more than \(total), and waits until the total is raised."
        }
        return reply
    }

    private func deadlineWarnings(for isAffected: (JobRecord) -> Bool) async -> [String] {
        let state = await replica.state
        let waiting = state.waitingDeadlineJobs + state.jobs(in: .interrupted) + state.jobs(in: .admittedArrays)
        let admitted = waiting.filter { $0.hasAdmittedDeadline && !$0.isGuaranteed }
        return (admitted + state.jobs(in: .admittedSharedDeadlines)).filter(isAffected).prefix(10).map {
            "Job '\($0.specification.name)' waits with an admitted deadline, which this change may make it miss."
        }
    }

    private func label(_ request: WireNodeLabelRequest, _ call: RPCCall) async throws -> WireNodeLabelReply {
        let name = NodeID(rawValue: request.node)
        let before = await replica.state.node(name)
        try await change { state in
            guard capacities(state)[name] != nil else { throw RPCFailure.noNode(request.node, state) }
            let labels = try state.shares.labels(of: name).setting(
                request.labels,
                removing: request.removeLabels,
                called: "label"
            )
            return .labelNode(name, labels: labels, by: call.user, time: now())
        }
        var reply = WireNodeLabelReply()
        reply.labels = await replica.state.shares.labels(of: name).wire
        if let before, let after = await replica.state.node(name) {
            reply.warnings = await deadlineWarnings {
                UnschedulableReason.violatedConstraint(of: $0.specification, on: before) == nil
                    && UnschedulableReason.violatedConstraint(of: $0.specification, on: after) != nil
            }
        }
        return reply
    }

    private func reserve(_ request: WireQueueReserveRequest, _ call: RPCCall) async throws -> WireSharesReply {
        try await change { state in
            if request.remove {
                return .unreserve(ReservationID(rawValue: request.reservation.name), by: call.user, time: now())
            }
            var new = try Reservation(request.reservation)
            let capacities = capacities(state)
            if request.allNodes {
                let chosen = capacities.filter { $1.labels.has(request.labels) }.keys
                new.nodes = Set(new.nodes + chosen).sorted()
            }
            for name in new.nodes {
                guard let capacity = capacities[name] else { throw RPCFailure.noNode(name.rawValue, state) }
                try state.shares.requireCapacity(for: new, on: name, of: capacity.amounts)
            }
            if !request.force { try requireNoDeadline(in: new, state) }
            return .reserve(new, by: call.user, time: now())
        }
        let state = await replica.state
        let reservation = state.shares.reservation(ReservationID(rawValue: request.reservation.name))
        let nodes = reservation?.nodes ?? []
        let unstoppableJobs = nodes.flatMap(state.jobsLeft).filter {
            !$0.role.isReplacedByParent && $0.specification.checkpoint.recovery == .fail
        }
        var reply = await shares()
        reply.warnings = unstoppableJobs.prefix(10).map {
            "Job '\($0.specification.name)' has `checkpoint.recovery: fail`, and is not stopped for this reservation."
        }
        if let reservation { reply.warnings += Self.excludedAccountWarnings(in: reservation, state) }
        return reply
    }

    /// Warns about admitted jobs whose account may no longer use their reservation.
    private static func excludedAccountWarnings(in reservation: Reservation, _ state: ClusterState) -> [String] {
        let excludedJobs = state.topLevelJobs {
            $0.specification.scheduling.reservation == reservation.name
                && !reservation.accounts.contains($0.shareAccount)
        }
        return excludedJobs.prefix(10).map {
            "'\($0.specification.name)' of account '\($0.shareAccount)' uses this reservation until you cancel it."
        }
    }

    private func requireNoDeadline(in new: Reservation, _ state: ClusterState) throws {
        var after = state
        _ = after.apply(.share(.reserve(new, by: UserID(rawValue: "leader"), time: now())))
        if let owner = SharedAdmission(state: state, suspects: [], now: now()).firstOwner(lateIn: after) {
            throw RPCFailure(
                .conflict,
                "\(owner.role.noun) '\(owner.specification.name)' needs these nodes for its admitted deadline; begin the "
                    + "reservation later, or use --force"
            )
        }
        for job in state.activeJobs + state.waitingDeadlineJobs
        where job.hasAdmittedDeadline && !job.isGuaranteed && job.progress.metDeadline == nil {
            // A waiting job may need any node that its constraints allow.
            let places =
                job.state != .queued || job.assignment != nil
                ? ([job] + state.members(of: job.id)).flatMap(\.occupiedNodes)
                : new.nodes.filter {
                    state.node($0).flatMap { UnschedulableReason.violatedConstraint(of: job.specification, on: $0) }
                        == nil
                }
            guard let deadline = job.deadline, deadline > max(new.start, now()),
                job.specification.scheduling.reservation != new.name,
                let place = places.first(where: new.nodes.contains)
            else { continue }
            throw RPCFailure(
                .conflict,
                "job '\(job.specification.name)' on node \(place) has an admitted deadline, \(deadline); begin the "
                    + "reservation after that, or use --force"
            )
        }
    }

    /// Commits a change, serialized with other changes and with admission control.
    ///
    /// Each of these operations must see the state that the previous operation produced.
    private func change(_ command: @escaping @Sendable (ClusterState) throws -> ShareCommand) async throws {
        try await controller.admissionLock.run {
            let state = await replica.state
            let change = try command(state)
            _ = try await replica.commit(.share(change))
        }
    }

    private func shares() async -> WireSharesReply {
        let state = await replica.state
        return WireSharesReply(state, capacities: Array(capacities(state).values), at: now())
    }

    private func capacities(_ state: ClusterState) -> [NodeID: LabeledCapacity] {
        var capacities: [NodeID: LabeledCapacity] = [:]
        for record in state.members where record.state != .left {
            capacities[record.node] = LabeledCapacity(record.vcpus, record.memory, record.deviceCount, record.allLabels)
        }
        return capacities
    }
}

/// A node's capacity for jobs, and its labels.
struct LabeledCapacity {
    let amounts: Amounts
    let labels: [Label]

    init(_ vcpus: VCPUCount, _ memory: ByteCount, _ gpus: Int, _ labels: [Label]) {
        amounts = Amounts(vcpus: vcpus.rawValue, memory: Double(memory.rawValue), gpus: Double(gpus))
        self.labels = labels
    }
}
