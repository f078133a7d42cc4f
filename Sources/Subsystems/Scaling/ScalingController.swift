import SubsystemCore
import ClusterModel
import ClusterState
import Logging
import Placement
import Raft
import Replication
import Synchronization

/// The leader's in-memory state, shared by the controller, the provider operations and the request handlers.
final class ScalingState: Sendable {
    struct TermState {
        var term: Term?
        var plan = ScalingPlan()
        /// The controller's observations from its last pass.
        var observation = MachineObservation()
        var reports: [MachinePhaseID: MachineReport] = [:]
        /// The ongoing failures, keyed by machine or provider.
        var problems: [String: (className: String, text: String)] = [:]
    }

    private let termState = Mutex(TermState())

    /// Gives access to the state of a Raft term, which starts empty; returns nil for a past term.
    @discardableResult
    func with<Result: Sendable>(_ term: Term, _ body: (inout TermState) throws -> Result) rethrows -> Result? {
        try termState.withLock { termState in
            if let known = termState.term, known > term { return nil }
            if termState.term != term { termState = TermState(term: term) }
            return try body(&termState)
        }
    }
}

/// Proposes the starts and stops of machines that `ScalingPlan` decides on.
struct ScalingController: LeaderController {
    let name = "scale"
    let scalingState: ScalingState
    /// The earliest time of the next pass.
    ///
    /// Passes may take only a tenth of the time, because all other controllers wait while one runs.
    private var nextPass: ContinuousClock.Instant?

    init(scalingState: ScalingState) { self.scalingState = scalingState }

    mutating func steps(_ view: LeaderView) throws -> [LeaderStep] {
        let state = view.state
        let began = ContinuousClock.now
        guard !state.machines.owner.isEmpty, !state.awaitsOldLeases, nextPass ?? began <= began else { return [] }
        defer { nextPass = began + began.duration(to: .now) * 10 }
        var observation = MachineObservation()
        observation.suspects = view.unresponsiveNodes
        for record in state.nodes {
            if view.group.membership.isVoter(RaftMemberID(rawValue: record.member)) {
                observation.voters.insert(record.node)
            }
            guard view.liveness.hasRequestedLease(record.node) else { continue }
            observation.heartbeatAges[record.node] = view.liveness.silence(of: record.node, at: view.monotonicNow)
        }
        let commands = try scalingState.with(view.group.term) { termState in
            observation.reports = termState.reports
            termState.observation = observation
            return try termState.plan.reconcile(at: state, observation, now: view.now) {
                hexDigits(try view.randomBytes(8))
            }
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
