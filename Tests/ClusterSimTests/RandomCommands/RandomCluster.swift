import ClusterState
import DeliveryRules
import Foundation
import JobModel

/// Random users and faults around the real state machine and the leader's real planners.
///
/// Agents and providers are models, and there is no Raft: `ClusterSimulation` has that.
final class RandomCluster {
    /// What a run has reached.
    struct Coverage {
        var accepted: Set<CommandFamily> = []
        var started: Set<Workload> = []
        var states: Set<JobState> = []
        var planners: Set<Planner> = []
    }

    struct Failure: Error, CustomStringConvertible {
        var description: String
    }

    let dice: Dice
    let admin = UserID(rawValue: "root")
    /// The nodes that are not autoscaled.
    let permanentNodes: [NodeID]
    let isAutoscaled: Bool
    var leader: Leader
    /// The state version of agents that register; some clusters are upgraded during the run.
    private(set) var agentVersion: Int
    /// Nodes whose agents do nothing.
    var silent: Set<NodeID> = []
    var coverage = Coverage()
    private(set) var hasFaults = true
    private(set) var state = ClusterState(with: .delivery)
    private(set) var now = Timestamp(seconds: 1_700_000_000)
    /// Knows only the stored forms of the last snapshot and of the commands since.
    private var follower = ClusterState(with: .delivery)
    private var log: [(command: Command, refusal: Refusal?)] = []
    private var lastNumber = 0
    private let seed: UInt64
    private let decoder = JSONDecoder()
    private let invariants: [Invariant]
    private let isTraced = Seeds.number("GODWIT_TRACE") != nil
    private let encoder = JSONEncoder()

    init(seed: UInt64, invariants: [Invariant] = Invariant.all) {
        self.seed = seed
        self.invariants = invariants
        dice = Dice(seed: seed)
        permanentNodes = (1...dice.pick([1, 3, 4, 4, 5])).map { NodeID(rawValue: "n\($0)") }
        agentVersion = StateVersion.newest - dice.pick([0, 0, 1])
        isAutoscaled = !dice.oneIn(3)
        leader = Leader(since: now)
        encoder.outputFormatting = .sortedKeys
        decoder.userInfo = state.features.userInfo
    }

    func run() throws {
        // A trap leaves no other trace of the seed.
        try FileHandle.standardError.write(contentsOf: Data("RandomCluster: seed \(seed)\n".utf8))
        let rounds = 100
        // Each run favours a few families and workloads, which reaches deeper states than an even mix does.
        let ofJobs: [CommandFamily] = [.job, .flow, .checkpoint, .copy, .steer, .migration, .service, .function]
        let favoured = [dice.pick(CommandFamily.allCases), dice.pick(ofJobs), dice.pick(ofJobs)]
        let workload = dice.pick(Workload.allCases)
        try setUp()
        for round in 0..<rounds {
            if round == rounds / 2 { try upgrade() }
            now = now + (dice.oneIn(60) ? dice.duration / 3 : .milliseconds(dice.below(8000)))
            if dice.oneIn(3) {
                try submit(dice.pick(Workload.allCases + [.job] + Array(repeating: workload, count: 6)))
            }
            for families in [CommandFamily.allCases, CommandFamily.allCases, ofJobs, favoured, favoured] {
                try proposeRandom(dice.pick(families))
            }
            // An agent repeats a report whose answer was lost.
            let earlier = dice.pick(log.suffix(50)).command
            if case .attributed(.ofNode) = earlier { try apply(earlier) }
            if dice.oneIn(25) { try changeLeader() }
            try changeNodes()
            try runRound()
        }
        try endAllWork()
        try changeLeader()
    }

    /// A number that no other call returns.
    func nextNumber() -> Int {
        lastNumber += 1
        return lastNumber
    }

    func proposeRandom(_ family: CommandFamily) throws {
        guard let command = draw(family) else { return }
        if try propose(command) { coverage.accepted.insert(CommandFamily(command)) }
    }

    /// Attributes a command as the leader does, and says whether it was accepted.
    @discardableResult
    func propose(_ command: Command, from node: NodeID? = nil) throws -> Bool {
        guard state.versionRefusal(to: command) == nil else { return false }
        if let node { return try apply(.attributed(.ofNode(node: node, command: command))) }
        return try apply(command.isUserRequest ? .attributed(.ofUser(act: act(), command: command)) : command)
    }

    func require(_ holds: Bool, _ rule: @autoclosure () -> String) throws {
        guard !holds else { return }
        let last = try log.suffix(15).map { command, refusal in
            let text = String(decoding: try encoder.encode(command), as: UTF8.self).prefix(400)
            return "\(text) -> \(refusal?.message ?? "accepted")\n"
        }
        let replay = "GODWIT_FIRST_SEED=\(seed) GODWIT_SEEDS=1 GODWIT_TRACE=1 prints the whole run"
        throw Failure(description: "seed \(seed) breaks: \(rule())\n\(replay). It ends with:\n\(last.joined())")
    }

    @discardableResult
    private func apply(_ command: Command) throws -> Bool {
        let bytes = try encoder.encode(command)
        // Unbuffered and first, because the command may trap.
        if isTraced { try FileHandle.standardError.write(contentsOf: bytes + Data("\n".utf8)) }
        let before = state
        let outcome = state.apply(command)
        log.append((command, outcome.refusal))
        guard let acceptance = outcome.acceptance else {
            if isTraced { try FileHandle.standardError.write(contentsOf: Data("  refused\n".utf8)) }
            try require(state == before, "a refused command changes nothing")
            return false
        }
        let stored = try decoder.decode(Command.self, from: bytes)
        try require(stored == command, "a command equals its stored form")
        try require(follower.apply(stored) == outcome, "a follower has the leader's outcome")
        let transition = Transition(from: before, to: state, acceptance)
        for invariant in invariants {
            if let violation = invariant.violation(transition) { try require(false, violation) }
        }
        coverage.states.formUnion(transition.jobs.map(\.new.state))
        return true
    }

    private func runRound() throws {
        try lead()
        try runProvider()
        for node in state.nodes where node.state.isLive && !silent.contains(node.node) { try runAgent(of: node.node) }
    }

    /// The follower takes over with no memory of its own, and the old leader restarts from a snapshot.
    private func changeLeader() throws {
        try require(follower == state, "a follower has the leader's state")
        let snapshot = try encoder.encode(state)
        state = follower
        follower = try decoder.decode(ClusterState.self, from: snapshot)
        try require(follower == state, "a state equals its snapshot")
        try require(encoder.encode(follower) == snapshot, "equal states have equal bytes")
        leader = Leader(since: now)
    }

    private func upgrade() throws {
        agentVersion = StateVersion.newest
        for node in permanentNodes { try register(node) }
    }

    /// Whatever has happened, all work can be cancelled once the nodes are back.
    private func endAllWork() throws {
        hasFaults = false
        silent = []
        for node in permanentNodes { try register(node) }
        for _ in 0..<20 where state.liveJobCount > 0 {
            for job in state.liveJobs where job.parent == nil {
                try propose(.job(.requestCancel(job: job.id, grace: .zero, by: admin, time: now)))
            }
            now = now + .seconds(86400)
            try runRound()
        }
        try require(state.liveJobCount == 0, "cancelled work ends: \(state.liveJobs.map(\.summary))")
    }
}
