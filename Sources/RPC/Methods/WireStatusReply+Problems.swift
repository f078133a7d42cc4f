package import ClusterModel
package import ControlMessages
import SwiftProtobuf
import Transport

// Derives the cluster's problems from a status reply. Agents and clients share this code, so they reach the same
// result.
extension WireStatusReply {
    /// Every problem: first those that follow from `health`, then those that agents report.
    ///
    /// `now` is a Unix time, and `moment` formats Unix times for messages.
    package func allProblems(now: Double, formatTime: (Double) -> String) -> [Problem] {
        let reported = reportedProblems
        return healthReasons(beside: reported, now: now).map { Problem($0, moment: formatTime) } + reported
    }

    /// The entries of `problems`, which agents reported, with their structured reasons.
    package var reportedProblems: [Problem] {
        problemDetails.suffix(problems.count).map(Problem.init)
    }

    /// Fills in `problems`, `problemDetails` and `verdict`; `health` must be complete.
    package mutating func report(_ reported: [Problem], now: Timestamp) {
        let all = healthReasons(beside: reported, now: now.seconds).map { Problem($0) } + reported
        problems = reported.map(\.line)
        problemDetails = all.map(\.wire)
        verdict = Health(of: all).rawValue
    }

    private func healthReasons(beside reported: [Problem], now: Double) -> [Reason] {
        guard hasHealth else { return [] }
        let quorum = health.voterCount / 2 + 1
        let hasQuorum = health.votersAnswering >= quorum
        let timeout = ["partitionTimeoutSeconds": health.partitionTimeoutSeconds]
        let votes = ["voters": Double(health.voterCount), "votersAnswering": Double(health.votersAnswering)]
        let spare = ["spareVoters": Double(health.votersAnswering) - Double(quorum)]
        // Leave nodes with expired certificates out of the other problems, since restarting their agents would not
        // help.
        let expiredNodes = health.expiringCertificates.filter { $0.notAfterUnixSeconds <= now }.map(\.node)
        // A node with a full disk drops out of Raft. Do not report it as unreachable, because it has already reported
        // the real cause as a `storageFailed` problem.
        let unwritableNodes = reported.filter { $0.reason.code == .storageFailed }.flatMap(\.nodes).map(\.rawValue)
        let excludedNodes = Set(health.revokedNodes + expiredNodes + unwritableNodes)
        let silentVoters = health.silentVoters.filter { !excludedNodes.contains($0) }
        var reasons: [Reason] = []
        func add(_ code: Reason.Code, _ nodes: [String], _ numbers: [String: Double] = [:]) {
            guard !nodes.isEmpty else { return }
            reasons.append(Reason(code, numbers: numbers, names: ["nodes": nodes.joined(separator: ",")]))
        }
        if !hasQuorum {
            var reason = Reason(.noQuorum, numbers: votes.merging(timeout) { first, _ in first })
            reason.numbers["quorum"] = Double(quorum)
            if !silentVoters.isEmpty { reason.names["nodes"] = silentVoters.joined(separator: ",") }
            reasons.append(reason)
        } else if leader.isEmpty {
            reasons.append(Reason(.noLeader, numbers: votes))
        } else if health.leaderlessSeconds > 0, !unwritableNodes.contains(health.answeredBy) {
            var reason = Reason(.leaderUnreachable, node: NodeID(rawValue: health.answeredBy))
            reason.numbers["leaderlessSeconds"] = health.leaderlessSeconds
            let secondsLeft = health.partitionTimeoutSeconds - health.leaderlessSeconds
            if secondsLeft > 0 { reason.numbers["freezesInSeconds"] = secondsLeft }
            reasons.append(reason)
        }
        if hasQuorum { add(.votersUnreachable, silentVoters, spare) }
        add(.nodesRevoked, health.revokedNodes)
        add(.nodesLost, health.lostNodes.filter { !excludedNodes.contains($0) })
        // Without a quorum, skip the silent voters, which the `noQuorum` problem already lists. Also omit the partition
        // timeout, because no job can be restarted on another node.
        let suspects = health.suspectNodes.filter {
            !excludedNodes.contains($0) && (hasQuorum || !health.silentVoters.contains($0))
        }
        add(.nodesSuspect, suspects, hasQuorum ? timeout : [:])
        reasons += health.expiringCertificates.map { expiry in
            Reason(
                expiry.notAfterUnixSeconds <= now ? .nodeCertificateExpired : .ownCertificateExpiring,
                node: NodeID(rawValue: expiry.node),
                numbers: expiry.notAfterUnixSeconds > 0 ? ["notAfterUnixSeconds": expiry.notAfterUnixSeconds] : [:]
            )
        }
        if hasQuorum { add(.votersPending, health.futureVoters, spare) }
        return reasons
    }
}

extension Problem {
    /// Decodes a problem, treating an unknown severity as critical.
    package init(_ wire: WireProblem) {
        self.init(Reason(wire.reason) ?? Reason(.agentProblem), message: wire.message)
        severity = Severity(rawValue: wire.severity) ?? .critical
        reportedBy = wire.reportedBy.map { NodeID(rawValue: $0) }
    }

    /// The problem as a message.
    package var wire: WireProblem {
        .with {
            $0.reason = reason.wire
            $0.severity = severity.rawValue
            $0.message = message
            $0.reportedBy = reportedBy.map(\.rawValue)
        }
    }
}
