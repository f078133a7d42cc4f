package import JobModel
package import ClusterState

/// Why the scheduler does not start a job.
///
/// People read its ``message``. Programs and the replicated state get its ``reason``.
package indirect enum WaitReason: Sendable {
    case reservationPending(ReservationID, start: Timestamp)
    case reservationFull
    /// `start` is nil once the reservation has begun.
    case nodeReserved(NodeID, by: ReservationID, start: Timestamp?, end: Timestamp)
    case queueStopped(QueueID)
    case quota(AccountID, limit: String)
    /// The account is at its limit at these sites; `elsewhere` is why the job waits at its other sites, if it has any.
    case siteLimits(AccountID, [SiteAgreement], elsewhere: WaitReason?)
    case licence(String, needed: Int, total: Int)
    /// The node is the one with the most free vCPUs.
    case vcpus(needed: VCPUCount, free: VCPUCount, on: NodeID)
    case guaranteedVCPUs
    /// The job accepts a remote GPU, and finds neither kind.
    case anyGPU(isAutoscaled: Bool)
    case jobLimit(NodeID)
    case members(MemberShortage)
    /// The job is exclusive, and needs a node without other jobs.
    case emptyNode
    case exclusiveJob(NodeID)
    /// The free capacity is kept for a job that is ahead in the queue.
    ///
    /// `keptFor` names that job, if it is known.
    case priority(keptFor: (job: JobID, name: String, node: NodeID)?)
    case machineForDeadline
    case machine(classes: [String], status: [ClassStatus])
    /// Capacity is lacking, and `status` explains why autoscaling starts no machine.
    case scalingBlocked(WaitReason, status: [ClassStatus])
    /// Services hold the capacity, so waiting for other jobs to end will not help.
    case services(WaitReason, BlockingServices)
    /// The node's disk is full.
    ///
    /// `problem` names the disk and the remedy.
    case fullDisk(NodeID, problem: String)
    case rejections(NodeRejections)
    case incompatibleNodes(IncompatibleNodes)

    /// The reason as a sentence, including the relevant amounts.
    package var message: String { "Waits for \(subject)\(explanation)" }

    /// The message for a job that has not been submitted yet.
    package var refusalMessage: String {
        switch self {
        case .vcpus, .guaranteedVCPUs: "No node has enough vCPUs for it\(explanation)"
        case .rejections(let nodes) where nodes.shortage != nil: "No node has enough \(subject) for it\(explanation)"
        case .rejections, .jobLimit: "No node can run it\(explanation)"
        case .members(let shortage) where !shortage.fitsEmptyCluster: "There are too few nodes for it\(explanation)"
        case .machine: "No node can run it now\(explanation)"
        case .scalingBlocked(let shortage, let status): shortage.refusalMessage + status.joinedMessages
        case .services(let shortage, let services): "\(shortage.refusalMessage) \(services.explanation)"
        case .siteLimits(let account, let sites, let elsewhere?):
            "\(elsewhere.refusalMessage) Account '\(account)' \(sites.limitsText)"
        default: message
        }
    }

    /// Whether the job waits for a machine that autoscaling will start without an administrator's help.
    var expectsMachine: Bool {
        // A full site has a node or a class that suits the job, which it gets when other jobs of the account end.
        if case .siteLimits = self { return true }
        guard case .machine(let classes, let status) = self else { return false }
        return status.count < classes.count || status.contains(where: \.isTransient)
    }

    /// Whether one more node would end the wait.
    var lacksCapacity: Bool {
        switch self {
        case .vcpus, .guaranteedVCPUs, .jobLimit, .members, .emptyNode, .exclusiveJob: true
        case .rejections(let nodes): nodes.shortage != nil
        case .services(let shortage, _): shortage.lacksCapacity
        default: false
        }
    }

    /// Whether the cause lies with the nodes, and so may differ from site to site.
    var concernsNodes: Bool {
        switch self {
        case .reservationPending, .queueStopped, .quota, .licence, .machineForDeadline: false
        case .services(let shortage, _): shortage.concernsNodes
        default: true
        }
    }

    private var subject: String {
        switch self {
        case .reservationPending: "its reservation"
        case .reservationFull: "capacity in its reservation"
        case .nodeReserved(let node, let name, _, _): "the end of reservation '\(name)' of \(node)"
        case .queueStopped: "its queue"
        case .quota: "its quota"
        case .siteLimits(_, _, let elsewhere): elsewhere?.subject ?? "its quota"
        case .licence(let name, _, _): "licence '\(name)'"
        case .vcpus, .guaranteedVCPUs: "vCPUs"
        case .anyGPU: "a local or remote GPU"
        case .jobLimit, .machine, .exclusiveJob: "a node"
        case .members: "nodes"
        case .emptyNode: "an empty node"
        case .priority: "a job ahead of it"
        case .machineForDeadline: "a machine to meet its deadline"
        case .scalingBlocked(let shortage, _), .services(let shortage, _): shortage.subject
        case .fullDisk: "disk space"
        case .rejections(let nodes): nodes.shortage?.resource.rawValue ?? "a node"
        // `LegacyMessages` matches this wording.
        case .incompatibleNodes(let nodes): "a node that can go on from checkpoint \(nodes.generation)"
        }
    }

    /// The rest of the message, from the punctuation after the subject.
    private var explanation: String {
        switch self {
        case .reservationPending(let name, let start): ": '\(name)' begins at \(start.secondsText)."
        case .reservationFull: "."
        case .nodeReserved(_, _, nil, let end): ", at \(end.secondsText)."
        case .nodeReserved(_, _, let start?, let end):
            ", at \(end.secondsText). It can start now if it ends before \(start.secondsText): set a `timeLimit`."
        case .queueStopped(let queue): ": '\(queue)' is stopped."
        case .quota(let account, let limit):
            ": account '\(account)' may have \(limit) at once. An administrator can raise that with "
                + "`godwit account set \(account)`."
        case .siteLimits(let account, let sites, nil): ": account '\(account)' \(sites.limitsText)"
        case .siteLimits(let account, let sites, let elsewhere?):
            "\(elsewhere.explanation) Account '\(account)' \(sites.limitsText)"
        case .licence(_, let needed, let total) where needed > total:
            ": it needs \(needed), and the cluster has only \(total). Ask an administrator."
        case .licence(_, let needed, let total): ": it needs \(needed) of \(total), and too few are free."
        case .vcpus(let needed, let free, let node): ": it needs \(needed); \(node) has the most free, \(free)."
        case .guaranteedVCPUs: ": jobs with admitted deadlines need the vCPUs that it would hold."
        case .anyGPU(let isAutoscaled):
            ": no site has a free GPU that suits it, with capacity and quota for both the job and its GPU server."
                + (isAutoscaled ? " Autoscaling starts only machines on which it would have a local GPU." : "")
        case .jobLimit(let node): ": \(node) has reached its limit of jobs."
        case .members(let shortage): ": \(shortage.explanation)"
        case .emptyNode: ": it is exclusive."
        case .exclusiveJob(let node): ": \(node) runs an exclusive job."
        case .priority(nil): ": the free capacity is kept for a job that comes first in the queue."
        case .priority(let other?):
            ": the free capacity on \(other.node) is kept for '\(other.name)', which this job might delay."
        case .machineForDeadline: "; `godwit scale status` shows it."
        case .machine(let classes, let status):
            ": it needs a machine of class \(classes.joined(separator: " or ")).\(status.joinedMessages)"
        case .scalingBlocked(let shortage, let status): shortage.explanation + status.joinedMessages
        case .services(let shortage, let services): "\(shortage.explanation) \(services.explanation)"
        case .fullDisk(_, let problem): ". \(problem)"
        case .rejections(let nodes): ": \(nodes.explanation)"
        case .incompatibleNodes(let nodes): ": \(nodes.explanation)"
        }
    }

    /// The machine-readable reason code and its details.
    package var reason: Reason {
        switch self {
        case .reservationPending(let name, let start):
            return Reason(
                .reservationPending,
                numbers: ["startUnixSeconds": start.seconds],
                names: ["reservation": name.rawValue]
            )
        case .reservationFull: return Reason(.reservationFull)
        case .nodeReserved(let node, let name, let start, let end):
            let times = ["startUnixSeconds": start, "endUnixSeconds": end].compactMapValues { $0?.seconds }
            return Reason(.nodeReserved, node: node, numbers: times, names: ["reservation": name.rawValue])
        case .queueStopped(let queue): return Reason(.queueStopped, names: ["queue": queue.rawValue])
        case .quota(let account, let limit):
            return Reason(.quotaReached, names: ["account": account.rawValue, "limit": limit])
        case .siteLimits(let account, let sites, let elsewhere):
            let limit = sites.map(\.limitText).joined(separator: ", ")
            var reason = elsewhere?.reason ?? Reason(.quotaReached, names: ["limit": limit])
            reason.names["account"] = account.rawValue
            reason.names["fullSites"] = sites.map(\.site.rawValue).joined(separator: ",")
            return reason
        case .licence(let name, let needed, let total):
            let counts = ["neededLicences": Double(needed), "totalLicences": Double(total)]
            return Reason(.insufficientLicences, numbers: counts, names: ["licence": name])
        case .vcpus(let needed, let free, let node):
            let amounts = ["neededVCPUs": needed.rawValue, "freeVCPUs": free.rawValue]
            return Reason(.insufficientVCPUs, node: node, numbers: amounts)
        case .guaranteedVCPUs: return Reason(.guaranteedVCPUs)
        case .anyGPU: return Reason(.insufficientGPUs, numbers: ["neededGPUs": 1])
        case .jobLimit(let node): return Reason(.nodeJobLimit, node: node)
        case .members(let shortage): return shortage.reason
        case .emptyNode: return Reason(.insufficientNodes)
        case .exclusiveJob(let node): return Reason(.nodeExclusive, node: node)
        case .priority(let other):
            return Reason(.priority, node: other?.node, job: other?.job, names: other.map { ["job": $0.name] } ?? [:])
        case .machineForDeadline: return Reason(.machineForDeadline)
        case .machine(let classes, let status):
            return Reason(.machineNeeded, lists: status.details.merging(["classes": classes]) { $1 })
        case .scalingBlocked(let shortage, let status):
            var reason = shortage.reason
            reason.names.merge(Reason(reason.code, lists: status.details).names) { $1 }
            return reason
        case .services(let shortage, let services):
            var reason = shortage.reason
            reason.numbers["blockingServices"] = Double(services.count)
            if !services.names.isEmpty { reason.names["services"] = services.names.joined(separator: ",") }
            return reason
        case .fullDisk(let node, _): return Reason(.diskFull, node: node)
        case .rejections(let nodes): return nodes.reason
        case .incompatibleNodes(let nodes): return nodes.reason
        }
    }

    /// Whether the job's record gives this reason already.
    package func isReported(in record: JobRecord) -> Bool { record.hasWaitReason(reason, message: message) }
}

extension [SiteAgreement] {
    /// The rest of a sentence that begins with the account.
    fileprivate var limitsText: String {
        let rest = count > 4 ? " and the limits of \(count - 4) more sites" : ""
        return "may have \(prefix(4).map(\.limitText).joined(separator: ", "))\(rest), which this job would exceed."
    }
}

extension [ClassStatus] {
    /// The messages joined together, each with a leading space.
    fileprivate var joinedMessages: String { map { " \($0.message)" }.joined() }

    fileprivate var details: [String: [String]] { ["status": map(\.kind.rawValue), "errors": compactMap(\.error)] }
}

extension JobRecord {
    /// Whether the record already has this wait reason, ignoring details that change whenever another job ends.
    package func hasWaitReason(_ reason: Reason, message: String) -> Bool {
        if message == self.message { return true }
        if let reportedWait { return reportedWait.withSignificantDetails == reason.withSignificantDetails }
        // Before state version 10 only the sentence is stored.
        return LegacyMessages.describeSameWait(message, self.message)
    }
}

extension Reason {
    /// Joins each list with commas, and leaves out the empty ones.
    init(_ code: Code, node: NodeID? = nil, numbers: [String: Double] = [:], lists: [String: [String]]) {
        let names = lists.compactMapValues { $0.isEmpty ? nil : $0.joined(separator: ",") }
        self.init(code, node: node, numbers: numbers, names: names)
    }

    /// The reason reduced to its significant details: only a change in these adds an entry to the job's history.
    fileprivate var withSignificantDetails: Reason {
        var significant = self
        switch code {
        case .insufficientVCPUs, .insufficientMemory, .insufficientGPUs, .nodesTooSmall:
            significant.node = nil
            for unit in Shortage.Resource.allCases.map(\.unit) {
                (significant.numbers["free\(unit)"], significant.numbers["total\(unit)"]) = (nil, nil)
            }
        // Ignore digits, so that waiting behind the next task or numbered job is not a new reason.
        case .priority: significant = Reason(code, names: names.mapValues { $0.filter { !$0.isNumber } })
        case .nodeJobLimit, .nodeExclusive: significant.node = nil
        case .insufficientNodes: significant.numbers["fittingMembers"] = nil
        default: break
        }
        return significant
    }
}
