/// Something that `godwit status` reports as wrong with a cluster or an agent.
package struct Problem: Sendable, Hashable {
    /// The urgency of a problem.
    package enum Severity: String, Sendable {
        /// The cluster works, but with less capacity or redundancy, or it will need attention soon.
        case warning
        /// The cluster or a node cannot do its work.
        case critical
    }

    package var reason: Reason
    package var severity: Severity
    /// A human-readable description and remedy.
    package var message: String
    /// The other agents that report having this problem; empty if the agent that answers the request detected it.
    package var reportedBy: [NodeID] = []

    /// Creates a problem with a ready-made message, from the subsystem that detected it or from another agent.
    package init(_ reason: Reason, message: String) {
        self.reason = reason
        self.message = message
        severity = Self.criticalCodes.contains(reason.code) ? .critical : .warning
    }

    /// The message, prefixed with the names of the reporting agents.
    package var line: String {
        reportedBy.isEmpty ? message : reportedBy.map(\.rawValue).joined(separator: ", ") + ": " + message
    }

    /// The nodes that it is about, if any.
    package var nodes: [NodeID] {
        if let names = reason.names["nodes"] { return names.split(separator: ",").map { NodeID(rawValue: String($0)) } }
        return reportedBy.isEmpty ? reason.node.map { [$0] } ?? [] : reportedBy
    }

    /// Whether the problem concerns only one user's workload, and therefore does not affect the cluster's health.
    package var isWorkloadProblem: Bool {
        reason.job != nil && !Self.administratorCodes.contains(reason.code.rawValue)
    }

    /// The problems that name a job, but need an administrator.
    ///
    /// They are strings because some are declared in higher-level modules.
    private static let administratorCodes: Set<String> = [
        "drainBlocked", "drainDelayed", "agentCrashed", "acmeProblem", "deadlineAtRisk", "restoreStuck",
    ]

    private static let criticalCodes: Set<Reason.Code> = [
        .noQuorum, .noLeader, .leaderUnreachable, .nodeCertificateExpired, .storageFailed, .replicaStopped,
        .prerequisiteMissing,
    ]
}

/// The health of a cluster in one word: the severity of its worst problem.
package enum Health: String, Sendable {
    case healthy, degraded, critical

    /// The health of a cluster that has these problems.
    package init(of problems: [Problem]) {
        // Omitted problems cannot change the result, because a truncated list keeps the most severe ones.
        let counted = problems.filter { !$0.isWorkloadProblem && $0.reason.code != .moreProblems }
        self = counted.isEmpty ? .healthy : counted.contains { $0.severity == .critical } ? .critical : .degraded
    }

    /// The health as a Nagios plug-in exit code: 0 (OK), 1 (WARNING) or 2 (CRITICAL).
    package var nagiosExitCode: Int {
        switch self {
        case .healthy: 0
        case .degraded: 1
        case .critical: 2
        }
    }
}

// `agents/docs/reference/reason-codes.md` lists these codes.
extension Reason.Code {
    // MARK: Problems that follow from the cluster's health figures

    /// Fewer than a quorum of the voters answer.
    package static let noQuorum = Self(rawValue: "noQuorum")
    /// A quorum answers, but has not elected a leader.
    package static let noLeader = Self(rawValue: "noLeader")
    /// The answering agent has no contact with the leader.
    package static let leaderUnreachable = Self(rawValue: "leaderUnreachable")
    /// Some voters do not answer.
    package static let votersUnreachable = Self(rawValue: "votersUnreachable")
    /// Some nodes are about to become voters.
    package static let votersPending = Self(rawValue: "votersPending")
    /// Some nodes are excluded because their certificates were revoked.
    package static let nodesRevoked = Self(rawValue: "nodesRevoked")
    /// Some nodes were declared lost.
    package static let nodesLost = Self(rawValue: "nodesLost")
    /// Some nodes do not answer, and are not lost yet.
    package static let nodesSuspect = Self(rawValue: "nodesSuspect")
    /// A node is excluded because its certificate has expired.
    package static let nodeCertificateExpired = Self(rawValue: "nodeCertificateExpired")

    // MARK: Problems that agents report

    /// The cluster has fewer voters than administrators have designated.
    package static let tooFewVoters = Self(rawValue: "tooFewVoters")
    /// A GPU is unschedulable because of a fault.
    package static let gpuUnhealthy = Self(rawValue: "gpuUnhealthy")
    /// A job cannot leave a node that is being drained.
    package static let drainBlocked = Self(rawValue: "drainBlocked")
    /// The last migration of a job from a node that is being drained has failed.
    package static let drainDelayed = Self(rawValue: "drainDelayed")
    /// A job is expected to miss its deadline.
    package static let deadlineAtRisk = Self(rawValue: "deadlineAtRisk")
    /// A job's restore has failed several times.
    package static let restoreStuck = Self(rawValue: "restoreStuck")
    /// A node lacks a path or volume of a job, which other nodes may have.
    package static let mountMissing = Self(rawValue: "mountMissing")
    /// A node could not start a container because it has reached a limit of the kernel.
    package static let kernelLimit = Self(rawValue: "kernelLimit")
    /// A disk of the agent is full, missing or failing.
    package static let storageFailed = Self(rawValue: "storageFailed")
    /// The agent's replica has stopped applying the log.
    package static let replicaStopped = Self(rawValue: "replicaStopped")
    /// The snapshot of the state is larger than other agents accept.
    package static let snapshotTooLarge = Self(rawValue: "snapshotTooLarge")
    /// The machine lacks something that the agent needs to run jobs.
    package static let prerequisiteMissing = Self(rawValue: "prerequisiteMissing")
    /// The agent's own certificate is due for renewal, or its identity file cannot be used.
    package static let ownCertificateExpiring = Self(rawValue: "ownCertificateExpiring")
    /// Another agent refuses this one, or is refused by it.
    package static let peerRefused = Self(rawValue: "peerRefused")
    /// Secrets cannot be encrypted or decrypted.
    package static let secretsProblem = Self(rawValue: "secretsProblem")
    /// A job's output could not be copied to its destination, and is kept on the node.
    package static let outputKept = Self(rawValue: "outputKept")
    /// A site is cut off, a link between sites is down, or a clock is wrong.
    package static let siteProblem = Self(rawValue: "siteProblem")
    /// The cluster network does not work on a node or between sites.
    package static let networkProblem = Self(rawValue: "networkProblem")
    /// A machine class cannot start machines, or its budget is running out.
    package static let autoscalingProblem = Self(rawValue: "autoscalingProblem")
    /// Jobs that the viewer may not see need attention.
    package static let jobProblem = Self(rawValue: "jobProblem")
    /// A problem whose code is missing.
    package static let agentProblem = Self(rawValue: "agentProblem")
    /// More problems exist than one reply lists.
    package static let moreProblems = Self(rawValue: "moreProblems")
}
