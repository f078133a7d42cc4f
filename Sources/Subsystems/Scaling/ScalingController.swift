import SubsystemCore
import ClusterModel
import ClusterState
import Logging
import Placement
import Raft
import Replication
import Synchronization

/// What the controller, the provider operations and the answers to users share while this member leads.
final class ScalingEndpoint: Sendable {
    struct Papers {
        var term: Term?
        var plan = ScalingPlan()
        /// Of the last pass.
        var observation = MachineObservation()
        var reports: [MachineStep: MachineReport] = [:]
        /// What keeps failing, by the machine or provider that it is about.
        var complaints: [String: (className: String, text: String)] = [:]
    }

    private let papers = Mutex(Papers())

    /// Works on the papers of a term; those of an earlier one are thrown away, and a past term has none.
    @discardableResult
    func with<Result: Sendable>(_ term: Term, _ body: (inout Papers) throws -> Result) rethrows -> Result? {
        try papers.withLock { papers in
            if let known = papers.term, known > term { return nil }
            if papers.term != term { papers = Papers(term: term) }
            return try body(&papers)
        }
    }
}

/// Decides on machines, by `ScalingPlan`.
struct ScalingController: LeaderController {
    let name = "scale"
    let endpoint: ScalingEndpoint
    /// Passes take a tenth of the time at most: all other controllers wait for them.
    private var nextLook: ContinuousClock.Instant?

    init(endpoint: ScalingEndpoint) { self.endpoint = endpoint }

    mutating func steps(_ view: LeaderView) throws -> [LeaderStep] {
        let state = view.state
        let began = ContinuousClock.now
        guard !state.machines.owner.isEmpty, !state.isSettling, nextLook ?? began <= began else { return [] }
        defer { nextLook = began + began.duration(to: .now) * 10 }
        var observation = MachineObservation()
        observation.suspects = view.doubted
        for record in state.nodes {
            if view.group.membership.isVoter(RaftMemberID(rawValue: record.member)) {
                observation.voters.insert(record.node)
            }
            guard view.liveness.hasHeard(record.node) else { continue }
            observation.silences[record.node] = view.liveness.silence(of: record.node, at: view.steady)
        }
        let commands = try endpoint.with(view.group.term) { papers in
            observation.reports = papers.reports
            papers.observation = observation
            return try papers.plan.reconcile(at: state, observation, now: view.now) { hexDigits(try view.secret(8)) }
                .commands
        }
        return (commands ?? []).map { command in
            guard case .machine(.decideMachines(let decision)) = command, !decision.sentences.isEmpty else {
                return .propose(command)
            }
            let text = decision.sentences.joined(separator: " ")
            return .propose(command, notice: "scale.decided", metadata: ["reason": "\(text)"])
        }
    }
}
