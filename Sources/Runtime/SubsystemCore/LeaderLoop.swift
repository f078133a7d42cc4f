import ClusterModel
import ClusterState
package import Logging
package import Replication
import ServiceLifecycle
import Waiting

/// Runs the controllers of all subsystems, one at a time, while this member leads.
///
/// A controller's decisions depend on this leader's volatile state, such as lease renewals, so each step is valid only
/// in the term that decided it.
package actor LeaderLoop: Service {
    /// The time between two ticks of the loop.
    static let tickPeriod = Duration.milliseconds(500)
    /// From this many active jobs, a deferrable controller pauses in proportion to the length of its last pass.
    private static let pacedJobCount = 5000
    /// The ratio of that pause to the pass.
    private static let pauseFactor = 10

    private struct Slot {
        var controller: any LeaderController
        var isDue = true
        var isCoolingDown = false
    }

    private nonisolated let executor = DedicatedExecutor(name: "godwit-leader")
    /// Runs this actor outside the cooperative thread pool, because reading a long queue takes seconds.
    package nonisolated var unownedExecutor: UnownedSerialExecutor { unsafe executor.asUnownedSerialExecutor() }

    private let controllers: [any LeaderController]
    private let leadership: Leadership
    private let replica: Replica
    private let hub: ChangeHub
    private let logger: Logger
    private let wakes = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
    /// The controllers, with their state for `term`.
    private var slots: [Slot]
    private var term: Term?
    private var tickCount = 0
    private var lastTick: ContinuousClock.Instant?
    private var isPassRunning = false

    package init(
        _ controllers: [any LeaderController],
        leadership: Leadership,
        replica: Replica,
        hub: ChangeHub,
        logger: Logger
    ) {
        self.controllers = controllers
        self.leadership = leadership
        self.replica = replica
        self.hub = hub
        self.logger = logger
        slots = controllers.map { Slot(controller: $0) }
    }

    package nonisolated func run() async throws {
        await cancelWhenGracefulShutdown { [self] in
            await withDiscardingTaskGroup { group in
                group.addTask(name: "leader.pass") {
                    for await _ in self.wakes.stream { await self.runDueControllers() }
                }
                group.addTask(name: "leader.urged") {
                    for await _ in self.leadership.passRequests.stream { await self.runAllControllers() }
                }
                await hub.follow("leader", changed: { await self.handleJobChanges($0) }) { await self.tick() }
            }
        }
    }

    /// Runs every controller, due or not, after any pass that is in progress.
    package func runAllControllers() async {
        for index in slots.indices { (slots[index].isDue, slots[index].isCoolingDown) = (true, false) }
        await runDueControllers()
    }

    // MARK: Scheduling passes

    private func tick() async {
        let concern = await idleWakeScope()
        tickCount += 1
        let isLate = lastTick.map { $0.duration(to: .now) > Self.tickPeriod * 2 } ?? false
        lastTick = .now
        wake { isLate || tickCount.isMultiple(of: max(1, Int($0.period / Self.tickPeriod))) }
        try? await replica.idleBackoff.wait(Self.tickPeriod, wakingOn: concern)
    }

    /// The kind of change that must wake the loop when idle.
    ///
    /// Nil means that the loop must keep its normal period, because there are other nodes, machines or pending jobs to
    /// watch.
    func idleWakeScope() async -> IdleBackoff.WakeScope? {
        guard await replica.leadingTerm != nil else { return .cluster }
        let state = await replica.state
        guard state.isStandalone else { return nil }
        // Running jobs need no ticks, because the node that runs them monitors them.
        let allRun = state.count(of: .live) == state.jobCount(in: .running) && state.count(of: .scheduled) == 0
        return allRun && (state.shares.reservations.isEmpty || state.count(of: .live) == 0) ? .jobs : nil
    }

    private func handleJobChanges(_ changed: [JobID]) async {
        guard await replica.leadingTerm != nil else { return }
        let state = await replica.state
        wake { $0.isTriggered(by: changed, in: state) }
    }

    private func wake(_ isDue: (any LeaderController) -> Bool) {
        for index in slots.indices where isDue(slots[index].controller) { slots[index].isDue = true }
        if slots.contains(where: { $0.isDue && !$0.isCoolingDown }) { wakes.continuation.yield() }
    }

    private func startCooldown(_ index: Int, after pass: Duration, in state: ClusterState) {
        let controller = slots[index].controller
        let isPaced = controller.isDeferrable && state.count(of: .active) >= Self.pacedJobCount
        let pause = max(controller.cooldown, isPaced ? pass * Self.pauseFactor : .zero)
        guard pause > .zero else { return }
        slots[index].isCoolingDown = true
        Task(name: "leader.rest") {
            try? await Task.sleep(for: pause)
            slots[index].isCoolingDown = false
            wake { _ in false }
        }
    }

    // MARK: Running passes

    private func runDueControllers() async {
        guard !isPassRunning else { return }
        isPassRunning = true
        defer { isPassRunning = false }
        guard let term = await leadership.syncWithReplica(), await replica.isUpToDate(waitsForHeartbeat: true) else {
            return
        }
        if term != self.term { (self.term, slots) = (term, controllers.map { Slot(controller: $0) }) }
        var view = await leadership.view(in: term)
        for index in slots.indices where slots[index].isDue && !slots[index].isCoolingDown {
            guard let currentView = view else { return }
            slots[index].isDue = false
            if await reconcile(index, at: currentView, in: term) { view = await leadership.view(in: term) }
        }
        wake { _ in false }
    }

    /// Runs one controller and carries out its steps; true when the view may be out of date after that.
    private func reconcile(_ index: Int, at view: LeaderView, in term: Term) async -> Bool {
        var controller = slots[index].controller
        do {
            let began = ContinuousClock.now
            let result = Result { try controller.steps(view) }
            startCooldown(index, after: began.duration(to: .now), in: view.state)
            let steps = try result.get()
            if !steps.isEmpty { try await execute(steps, of: controller, in: term) }
            slots[index].controller = controller
            return !steps.isEmpty
        } catch {
            // A failure after the term has ended is not reported: the next leader decides again.
            if await replica.leadingTerm == term {
                logger.warning("leader.pass.failed", metadata: ["duty": "\(controller.name)", "error": "\(error)"])
            }
            return true
        }
    }

    private func execute(_ steps: [LeaderStep], of controller: any LeaderController, in term: Term) async throws {
        var proposals: [(command: Command, notice: Logger.Message?, metadata: Logger.Metadata)] = []
        for step in steps {
            switch step {
            case .propose(let command, let notice, let metadata): proposals.append((command, notice, metadata))
            case .declareLost(let node): try await leadership.declareLost(node, in: term)
            case .handOver(let successor):
                if await replica.leadingTerm == term { await replica.transferLeadership(to: successor) }
            case .changeMembers(let change, let reason):
                do {
                    _ = try await replica.changeMembership(change, in: term)
                    logger.notice("\(controller.name).changed", metadata: ["reason": "\(reason)"])
                } catch {
                    logger.debug("\(controller.name).unchanged", metadata: ["reason": "\(error)"])
                }
            }
        }
        guard !proposals.isEmpty else { return }
        let outcomes = try await controller.propose(proposals.map(\.command), to: replica, in: term)
        for (proposal, outcome) in zip(proposals, outcomes) {
            if let refusal = outcome.refusal {
                if refusal.code != .stale {
                    logger.info("\(controller.name).refused", metadata: ["reason": "\(refusal)"])
                }
            } else if let notice = proposal.notice {
                logger.notice(notice, metadata: proposal.metadata)
            }
        }
    }
}
