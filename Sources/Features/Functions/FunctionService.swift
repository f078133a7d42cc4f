package import ClusterState
package import JobModel
package import Replication
package import Secrets
package import SubsystemCore
import Raft
import ServiceLifecycle

/// The parts of the agent that function triggers depend on.
package struct FunctionDependencies: Sendable {
    let replica: Replica
    let secrets: SecretManager
    let source: any TriggerSource
    let now: @Sendable () -> Timestamp

    package init(
        replica: Replica,
        secrets: SecretManager,
        source: any TriggerSource,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.replica = replica
        self.secrets = secrets
        self.source = source
        self.now = now
    }
}

/// Keeps one runner for each function while this agent is the leader.
///
/// A ``FunctionRunner`` watches the source of the function's trigger, and calls the function for each new file.
package actor FunctionService: Service {
    private struct Slot {
        let runner: FunctionRunner
        let version: Int
        let task: Task<Void, Never>
    }

    /// How many already existing files a new trigger remembers individually, all in one Raft log entry.
    package static let skippedLimit = 10_000

    private let dependencies: FunctionDependencies
    private let hub: ChangeHub
    private let reconcileLoop = WakeableLoop()
    private var slots: [JobID: Slot] = [:]
    private var term: Term?

    package init(_ dependencies: FunctionDependencies, hub: ChangeHub) {
        self.dependencies = dependencies
        self.hub = hub
    }

    package nonisolated func run() async throws {
        await cancelWhenGracefulShutdown { [self] in
            async let reconciling: Void = reconcileLoop.run {
                await self.reconcile()
                return nil
            }
            await hub.follow("functions", changed: { await self.handleChanges($0) }) {
                await self.checkLeadership()
                try? await self.dependencies.replica.idleBackoff.wait(.milliseconds(500), wakingOn: .cluster)
            }
            await reconciling
        }
        await stopRunners()
    }

    /// The status of a function's trigger; nil unless this agent is the leader.
    package func report(of function: JobID) async -> TriggerReport? { await slots[function]?.runner.currentReport() }

    /// Asks for an early listing of a function's source.
    package func requestListing(_ function: JobID) async { await slots[function]?.runner.requestListing() }

    /// Lists a new function's source, and returns the number of objects that its trigger selects.
    ///
    /// `objects` marks every listed object as handled, for a trigger that skips existing files.
    @concurrent
    package nonisolated func listExistingObjects(
        _ function: JobRecord
    ) async throws -> (count: Int, objects: HandledObjects) {
        var count = 0
        var objects = HandledObjects()
        let trigger = function.specification.files.trigger
        if trigger?.queue != nil {
            let queue = try await dependencies.source.connect(toQueueOf: function)
            do { count = try await queue.exchange(acknowledging: [], taking: 0).backlog } catch {
                await queue.close()
                throw error
            }
            await queue.close()
            return (count, objects)
        }
        _ = try await dependencies.source.list(function) { page in
            count += page.count { trigger?.selects($0.name) == true }
            for object in page { objects.insert(HandledObjects.Key(object), limit: Self.skippedLimit) }
        }
        return (count, objects)
    }

    private func checkLeadership() async {
        if await dependencies.replica.leadingTerm != term { reconcileLoop.wake() }
    }

    private func handleChanges(_ changed: [JobID]) async {
        guard await dependencies.replica.leadingTerm != nil else { return }
        let state = await dependencies.replica.state
        guard state.count(of: .functions) > 0 || !slots.isEmpty else { return }
        for id in changed {
            let job = state.job(id)
            // Wake the runner only when a call ends, which frees a concurrency slot and lets its files be processed
            // again.
            if job?.state.isFinal == true, let parent = job?.parent { slots[parent]?.runner.callLoop.wake() }
            if slots[id]?.version != job.flatMap(Self.version) { reconcileLoop.wake() }
            slots[id]?.runner.callLoop.wake()
        }
    }

    /// The version of a function that needs a runner; nil for any other record.
    private static func version(of job: JobRecord) -> Int? {
        job.state.isFinal || job.request != nil ? nil : job.function?.version
    }

    private func reconcile() async {
        let leadingTerm = await dependencies.replica.leadingTerm
        let state = await dependencies.replica.state
        for (id, slot) in slots where leadingTerm != term || state.job(id).flatMap(Self.version) != slot.version {
            slot.task.cancel()
            slots[id] = nil
        }
        term = leadingTerm
        guard let leadingTerm else { return }
        for function in state.jobs(in: .functions) where slots[function.id] == nil {
            guard let version = Self.version(of: function) else { continue }
            let runner = FunctionRunner(of: function.id, in: leadingTerm, dependencies)
            let task = Task(name: "function") { await runner.run(function) }
            slots[function.id] = Slot(runner: runner, version: version, task: task)
        }
    }

    private func stopRunners() {
        for slot in slots.values { slot.task.cancel() }
        slots = [:]
    }

    fileprivate func problems() async -> [Problem] {
        let state = await dependencies.replica.state
        var problems: [Problem] = []
        for function in state.jobs(in: .functions) {
            guard let report = await report(of: function.id) else { continue }
            problems += [state.problem(of: function, report)].compactMap(\.self)
        }
        return problems
    }
}

extension ClusterState {
    /// The problem that keeps some of a function's files from being processed; nil if there is none.
    package func problem(of function: JobRecord, _ report: TriggerReport?) -> Problem? {
        let name = function.specification.name
        let isQueue = function.specification.files.trigger?.queue != nil
        let inputs = isQueue ? "messages" : "files"
        if isStalled(function) {
            return Problem(
                Reason(.functionStalled, job: function.id),
                message: "Function '\(name)' takes no new \(inputs), because \(FunctionStatus.failureLimit) of its "
                    + "calls have failed. Fix the cause and run `godwit function retry \(name)`, or add --discard."
            )
        }
        let cause =
            report?.listingError.map { "cannot \(isQueue ? "read its queue" : "list its source"): \($0)" }
            ?? report?.callError.map { "cannot make calls: \($0)" }
        if let cause {
            return Problem(Reason(.triggerFailing, job: function.id), message: "Function '\(name)' \(cause)")
        }
        if case let failed = count(of: .failedCalls(of: function.id)), failed > 0 {
            return Problem(
                Reason(.callsFailed, job: function.id),
                message:
                    "Function '\(name)' has failed calls (\(failed)). See `godwit function show \(name) --failed`, "
                    + "and then run `godwit function retry \(name)`, or add --discard."
            )
        }
        guard let group = report?.summary.skipped.groups.first(where: \.cause.needsAttention) else { return nil }
        return Problem(
            Reason(.filesSkipped, job: function.id),
            message: "Function '\(name)' skips \(inputs) (\(group.count)): \(group.cause.explanation). "
                + "`godwit function show \(name)` names them."
        )
    }
}

extension Reason.Code {
    /// A function's source cannot be listed, or its calls cannot be made.
    static let triggerFailing = Self(rawValue: "triggerFailing")
    /// So many calls of a function have failed that it takes no new files.
    static let functionStalled = Self(rawValue: "functionStalled")
    /// Calls of a function's trigger have failed, and were neither retried nor discarded.
    static let callsFailed = Self(rawValue: "callsFailed")
    /// A trigger skips files that its owner probably wanted processed.
    static let filesSkipped = Self(rawValue: "filesSkipped")
}

extension Subsystem {
    /// Calls functions when their triggers find new files.
    package static func functions(_ service: FunctionService) -> Subsystem {
        Subsystem("functions", services: [service], problems: { await service.problems() })
    }
}
