import Checkpointing
import JobModel
import ClusterState

/// The state of a machine that survives agent restarts: its containers and disk markers.
struct SimulatedMachine: Sendable {
    struct Container: Sendable, Equatable {
        var incarnation: Incarnation
        var isFrozen = false
        /// Whether the container's supervisor process has frozen it because the node's lease expired.
        var isFenced = false
        /// The migration whose source still has some of the container's memory.
        var pendingPostCopy: UInt64?
        /// The migration that brought the container here, or 0 if it started here.
        var migrationNumber: UInt64 = 0
        /// The network frames that the container has received and acknowledged.
        var received: [Int] = []
        /// The buffered incoming packets, or nil while none are being buffered.
        var bufferedFrames: [Int]?
        /// Whether the bridge lets frames in and out.
        var isConnected = true
    }

    let number: Int
    let node: NodeID
    var member: UInt64
    var isUp = true
    var isLinked = true
    /// The lease's expiry, at which the shims (per-container supervisors) freeze the containers.
    var leaseExpiry = 0
    var containers: [Container] = []
    /// The disk marker of a container that may have been handed over, with its migration.
    var handoverMarker: (incarnation: Incarnation, number: UInt64)?
    /// The migrations whose full dump is in memory.
    var dumps: Set<UInt64> = []
    /// The number of agent starts.
    var generation = 0
    var agent: SimulatedMigrationAgent?

    init(number: Int) {
        self.number = number
        node = NodeID(rawValue: "n\(number + 1)")
        member = UInt64(number + 1)
    }

    var isReachable: Bool { isUp && isLinked }

    func mayRun(at clock: Int) -> Bool { clock < leaseExpiry && agent?.hasLease == true }

    func container(_ incarnation: Incarnation) -> Int? { containers.firstIndex { $0.incarnation == incarnation } }

    /// Delivers a container's buffered packets in order, and connects it.
    mutating func reconnect(_ index: Int) {
        containers[index].received += containers[index].bufferedFrames ?? []
        containers[index].bufferedFrames = nil
        containers[index].isConnected = true
    }

    /// Releases a container's address, and returns its buffered packets.
    mutating func leaveNetwork(_ incarnation: Incarnation) -> [Int] {
        guard let index = container(incarnation) else { return [] }
        defer {
            containers[index].bufferedFrames = nil
            containers[index].isConnected = false
        }
        return containers[index].bufferedFrames ?? []
    }

    mutating func freeze(_ incarnation: Incarnation, _ isFrozen: Bool) {
        if let index = container(incarnation) { containers[index].isFrozen = isFrozen }
    }

    /// Kills a container, and queues its exit for the agent if the agent is running.
    mutating func kill(_ incarnation: Incarnation) {
        guard let index = container(incarnation) else { return }
        containers.remove(at: index)
        agent?.unreportedExits.append(incarnation)
    }

    /// Freezes all containers, as the shims do when the lease expires.
    mutating func fence() { for index in containers.indices { containers[index].isFenced = true } }

    /// Thaws a container that was frozen at lease expiry, if the state still assigns it here and no migration is in
    /// progress.
    mutating func liftFence(of job: JobID, at clock: Int) {
        guard mayRun(at: clock), let record = agent?.state.job(job), record.node == node,
            record.migrations.current == nil,
            record.state.mayHaveContainer, agent?.isIdle == true, let index = container(record.incarnation)
        else { return }
        containers[index].isFenced = false
    }

    /// Kills the containers whose remaining memory can no longer arrive.
    mutating func killIncomplete() {
        for container in containers where container.pendingPostCopy != nil { kill(container.incarnation) }
    }

    /// Simulates a power loss, which destroys all containers and migration data.
    mutating func crash() {
        isUp = false
        containers = []
        handoverMarker = nil
        dumps = []
    }
}

/// The volatile state of one agent.
struct SimulatedMigrationAgent: Sendable {
    /// The agent's copy of the state, which reflects the first `applied` log entries.
    var state: ClusterState
    var applied: Int
    var source: MigrationSourceOperation?
    var destination: MigrationDestinationOperation?
    /// The migration for which this agent is the destination.
    var destinationMigration: UInt64 = 0
    /// The incarnation to restore, as named in the hand-over.
    var destinationIncarnation: Incarnation?
    /// The destination that may fetch the leaving container's buffered packets.
    var frameOffer: (number: UInt64, to: NodeID)?
    /// The packets that the destination has fetched.
    var handedOverFrames: [Int]?
    /// The migrations whose post-copy memory this agent serves from a frozen container.
    var servedPostCopies: Set<UInt64> = []
    /// Whether the restored container has run.
    var hasRun = false
    /// Whether this process has been granted a lease; a lease from before a restart does not allow starting containers.
    var hasLease = false
    /// The pending asynchronous steps.
    var steps: [SimulatedStep] = []
    /// Containers whose exit the agent has not reported yet.
    var unreportedExits: [Incarnation] = []
    /// Whether a proposal from outside the migration state machines is in flight.
    var isReporting = false

    init(state: ClusterState, applied: Int) {
        self.state = state
        self.applied = applied
    }

    var isIdle: Bool { source == nil && destination == nil && unreportedExits.isEmpty && !isReporting }

    var phaseSummary: String {
        "source \(source.map { $0.phase.rawValue } ?? "-"), destination \(destination.map { $0.phase.rawValue } ?? "-")"
    }
}

/// An asynchronous step of an agent.
enum SimulatedStep: Sendable, Equatable {
    case source(MigrationSourceEffect)
    case destination(MigrationDestinationEffect)
    /// The destination checks whether it can take the job.
    case prepare(UInt64)
    /// Kills a container that should not exist.
    case kill(Incarnation)
    /// The ordinary start of a container.
    case start(Incarnation)
    /// Fetches a container's post-copy memory.
    case drain(Incarnation)
}

/// A command on its way to the leader, and what its proposer does with the answer.
struct SimulatedProposal: Sendable {
    enum Purpose: Sendable, Equatable {
        case ordinary
        /// Proposals of the source.
        case handOver, resolveOwner, giveUp
        /// Proposals of the destination.
        case announce, conclude, reportFailure
        case exit(Incarnation)
    }

    var machine: Int
    var generation: Int
    var command: Command
    var purpose: Purpose
}
