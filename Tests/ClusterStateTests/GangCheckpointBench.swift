import ClusterState
import JobModel

/// A gang of three on four nodes, with the steps that its nodes and the leader take.
struct GangCheckpointBench {
    var state = ClusterState()
    var now = Bench.start
    static let id = Bench.id(1)

    var gang: JobRecord {
        guard let record = state.job(Self.id) else { preconditionFailure("the gang is not there") }
        return record
    }
    var members: [JobRecord] { state.members(of: Self.id) }
    var generations: [UInt32] { gang.checkpoints.good.map(\.generation.rawValue) }
    /// The generation that each member resumes from.
    var resumptions: [UInt32?] { members.map(\.checkpoints.resumption?.generation.rawValue) }

    /// The gang runs, with member 0 on node 1 and so on.
    init(_ change: (inout JobSpecification) -> Void = { _ in }) {
        for node in 1...4 { register(node) }
        let job = Bench.specification {
            $0.gang = GangSettings(count: 3)
            $0.checkpoint.replicas = 1
            change(&$0)
        }
        apply(.job(.submit(Submission(id: Self.id, specification: job, submitter: Bench.user, time: now))))
        run()
    }

    /// Whether the command was accepted; each takes a second.
    @discardableResult
    mutating func apply(_ command: Command) -> Bool {
        now = now + .seconds(1)
        return state.apply(command).acceptance != nil
    }

    mutating func register(_ node: Int) {
        let registration = Bench.registration(node, at: (now - Bench.start).inSeconds)
        apply(.node(.registerNode(registration)))
    }

    mutating func lose(_ node: Int) { apply(.node(.nodeLost(node: Bench.nodeID(node), reason: "silent", time: now))) }

    mutating func place() {
        let nodes = state.nodes.filter(\.acceptsAssignments).map(\.node)
        guard !nodes.isEmpty, gang.state == .queued else { return }
        now = max(now, gang.attempts.notBefore ?? now)
        let chosen = (0..<3).map { nodes[$0 % nodes.count] }
        apply(.gang(.assignGang(job: Self.id, nodes: chosen, reason: "It fits.", time: now)))
    }

    /// Reports what the member's node would do next.
    mutating func step(_ number: Int) {
        let member = members[number]
        let (job, incarnation) = (member.id, member.incarnation)
        switch member.state {
        case .queued: if let node = member.assignedNode { apply(.job(.begin(job: job, node: node, time: now))) }
        case .starting where member.member?.isReleased != true:
            apply(.gang(.memberReady(job: job, incarnation: incarnation, listener: nil, time: now)))
        case .starting, .migrating: apply(.job(.started(job: job, incarnation: incarnation, time: now)))
        case .restoring where member.checkpoints.barrier == .open:
            apply(.job(.started(job: job, incarnation: incarnation, time: now)))
        case .checkpointing where member.checkpoints.barrier == .open: storePart(number)
        case .restoring, .checkpointing: reachBarrier(number)
        case .stopping: kill(number, after: .seconds(60))
        case .running, .suspended, .completed, .failed, .cancelled: break
        }
    }

    /// Lets all nodes work until nothing changes; the leader places nothing.
    mutating func settle() {
        var before: [JobRecord] = []
        while members != before {
            before = members
            for number in members.indices { step(number) }
        }
    }

    /// Lets the gang stop if it must, and start again.
    mutating func run() {
        settle()
        place()
        settle()
    }

    @discardableResult
    mutating func reachBarrier(_ number: Int) -> Bool {
        let member = members[number]
        let generation = member.checkpoints.resumption?.generation ?? member.checkpoints.lastGeneration
        return apply(
            .checkpoint(
                .barrierReached(job: member.id, incarnation: member.incarnation, generation: generation, time: now)
            )
        )
    }

    mutating func storePart(_ number: Int) {
        let member = members[number]
        let entry = CatalogEntry(
            generation: member.checkpoints.lastGeneration,
            taken: now,
            node: member.node ?? Bench.node,
            incarnation: member.incarnation,
            frozen: .milliseconds(300),
            total: .seconds(1),
            raw: .mebibytes(10),
            stored: .mebibytes(4),
            consumed: member.progress.ledger.total,
            completedIterations: 0,
            seal: Bench.seal
        )
        apply(.checkpoint(.checkpointRecorded(job: member.id, entry: entry, time: now)))
    }

    mutating func requestCheckpoint(stops: Bool = false) {
        apply(.checkpoint(.requestCheckpoint(job: Self.id, stops: stops, by: Bench.user, time: now)))
    }

    /// Takes a whole checkpoint, and copies the parts of some members to node 4.
    mutating func checkpoint(copying numbers: [Int] = [0, 1, 2]) {
        requestCheckpoint()
        settle()
        for number in numbers { copy(number, to: 4) }
    }

    mutating func copy(_ number: Int, to node: Int) {
        guard let generation = members[number].checkpoints.newestGood?.generation else { return }
        apply(.copy(.copyHeld(job: members[number].id, generation: generation, node: Bench.nodeID(node), time: now)))
    }

    mutating func work(_ number: Int) {
        let member = members[number]
        let consumed = member.progress.ledger.current + .seconds(10)
        let reading = LedgerReading(job: member.id, incarnation: member.incarnation, consumed: consumed)
        apply(.job(.ledger(readings: [reading], time: now)))
    }

    mutating func exit(_ number: Int, _ exit: ContainerExit) {
        let member = members[number]
        apply(.job(.exited(job: member.id, incarnation: member.incarnation, exit: exit, consumed: nil, time: now)))
    }

    mutating func kill(_ number: Int, after delay: Duration = .zero) {
        now = now + delay
        exit(number, .signalled(number: 9, isOutOfMemory: false))
    }

    mutating func failDump(_ number: Int, isInterrupted: Bool = false) {
        let (job, generation) = (members[number].id, members[number].checkpoints.lastGeneration)
        apply(
            .checkpoint(
                .checkpointFailed(
                    job: job,
                    generation: generation,
                    reason: "no",
                    isInterrupted: isInterrupted,
                    time: now
                )
            )
        )
    }

    mutating func failRestore(_ number: Int, hasExternalCause: Bool, code: Reason.Code? = nil) {
        let member = members[number]
        guard let generation = member.checkpoints.resumption?.generation else { return }
        let failure = RestoreFailure(
            job: member.id,
            incarnation: member.incarnation,
            generation: generation,
            reason: "It failed.",
            isDamaged: false,
            hasExternalCause: hasExternalCause,
            code: code,
            time: now
        )
        apply(.checkpoint(.restoreFailed(failure)))
    }

    mutating func damage(_ number: Int) {
        guard let generation = members[number].checkpoints.newestGood?.generation else { return }
        apply(
            .checkpoint(.checkpointDamaged(job: members[number].id, generation: generation, reason: "bad", time: now))
        )
    }

    mutating func preempt() {
        apply(.migration(.preempt(job: Self.id, yieldsTo: Bench.id(2), reason: "For a deadline.", time: now)))
    }

    mutating func restore(_ generation: CheckpointGeneration? = nil) {
        apply(.checkpoint(.requestRestore(job: Self.id, generation: generation, by: Bench.user, time: now)))
    }
}
