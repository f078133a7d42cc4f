package import ClusterModel
package import ControlMessages
import Methods

/// The cluster's health and its problems, as a front end shows them.
package struct HealthSummary {
    package var health: Health
    /// The current problems, each with its remedy.
    package var problems: [Problem]
    /// Whether a worker that reaches no full replica has answered, whose figures cover only its own node.
    package var isCutOff: Bool

    package init(_ reply: WireStatusReply, _ style: Presentation) {
        problems = reply.allProblems(now: style.now, formatTime: style.timeText)
        health = Health(of: problems)
        isCutOff = !reply.hasHealth && problems.first?.reason.code == .leaderUnreachable
    }

    /// The health in one or two words.
    package var summary: String {
        switch problems.first?.reason.code {
        case .noQuorum?: "no quorum"
        case .leaderUnreachable? where isCutOff: "cut off"
        case .noLeader?, .leaderUnreachable?: "no leader"
        default: health.rawValue
        }
    }

    /// How the summary is highlighted.
    package var tone: Presentation.Tone {
        switch health {
        case .healthy: .good
        case .degraded: .warning
        case .critical: .bad
        }
    }

    /// Summarizes the voters, as in `2 of 3 reachable, failure tolerance 0`.
    package static func voters(_ health: WireClusterHealth) -> String {
        let quorum = health.voterCount / 2 + 1
        let reachableText = "\(health.votersAnswering) of \(health.voterCount) reachable"
        guard health.votersAnswering >= quorum else { return "\(reachableText), \(quorum) are needed" }
        let failureTolerance = health.votersAnswering - quorum
        let learners =
            health.learnerCount == 0
            ? "" : "; \(health.learnerCount) \(health.learnerCount == 1 ? "learner" : "learners")"
        // Failure tolerance is not worth mentioning for a single voter.
        guard health.voterCount > 1 else { return reachableText + learners }
        return "\(reachableText), failure tolerance \(failureTolerance)\(learners)"
    }

    /// Summarizes the nodes, as in `5: 3 alive, 1 draining, 1 lost`.
    package static func nodes(_ count: UInt32, _ health: WireClusterHealth) -> String {
        let parts: [(Int, String)] = [
            (Int(health.nodesAlive), "alive"), (health.joiningNodes.count, "joining"),
            (health.cordonedNodes.count, "cordoned"), (health.drainingNodes.count, "draining"),
            (health.suspectNodes.count, "suspect"), (health.lostNodes.count, "lost"),
        ]
        let listed = parts.filter { $0.0 > 0 }.map { "\($0.0) \($0.1)" }
        return listed.isEmpty ? String(count) : "\(count): \(listed.joined(separator: ", "))"
    }
}
