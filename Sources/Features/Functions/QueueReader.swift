import ClusterState
import FunctionPlanning
import JobModel
import Raft
import Replication
import Secrets
import SubsystemCore

/// Takes messages from a function's queue, makes their calls, and acknowledges them once those are committed.
///
/// Like its ``FunctionRunner``, it lasts for one version of the function and one term of this leader.
actor QueueReader {
    /// The time between two looks at the backlog while the function takes no messages.
    private static let backlogInterval = Duration.seconds(5)
    private static let retryDelay = Duration.seconds(1)
    private static let longestRetryDelay = Duration.seconds(10)
    /// A new connection picks up changed secrets, address rules and nodes.
    ///
    /// It also comes before RabbitMQ's limit of 30 minutes for an unacknowledged message, such as an oversized one.
    private static let connectionLifetime = Duration.seconds(20 * 60)

    private(set) var report = TriggerReport()
    nonisolated let loop = WakeableLoop()
    private let original: JobRecord
    private let term: Term
    private let dependencies: FunctionDependencies
    private var connection: (queue: any QueueConnection, end: ContinuousClock.Instant)?
    private var planner = MessagePlanner()
    private var failureCount = 0
    private var nextProposal = ContinuousClock.now
    private var nextLook = ContinuousClock.now
    private var nextBacklogRecord = ContinuousClock.now

    init(of function: JobRecord, in term: Term, _ dependencies: FunctionDependencies) {
        original = function
        self.term = term
        self.dependencies = dependencies
    }

    /// Reads the queue until the task is cancelled.
    func run() async {
        await loop.run { await self.pass() }
        // A task of its own, because a cancelled one could not acknowledge.
        await Task(name: "function.queue.close") { await self.disconnect() }.value
    }

    private func pass() async -> Duration? {
        guard let function = await dependencies.replica.state.job(original.id),
            function.function?.version == original.function?.version, function.mayQueueChildren
        else {
            // A paused function holds no messages, so that its owner can remove them from the queue.
            await disconnect()
            report.summary = ListingSummary()
            report.listingError = nil
            return nil
        }
        if let connection, connection.end < .now { await disconnect() }
        await makeCalls(of: function)
        do {
            return try await exchange(for: function)
        } catch {
            guard !Task.isCancelled else { return nil }
            await disconnect()
            await setError(String("\(error)".prefix(500)))
            failureCount += 1
            // Not the loop's timer, which every call that ends would cut short.
            try? await Task.sleep(for: min(Self.retryDelay * failureCount, Self.longestRetryDelay))
            return .zero
        }
    }

    /// Proposes calls for the held messages.
    ///
    /// After a refusal the messages stay held, because brokers drop one that is delivered too often.
    private func makeCalls(of function: JobRecord) async {
        guard planner.heldCount > 0, nextProposal <= .now else { return }
        let now = dependencies.now()
        let calls = planner.calls(for: function, in: await dependencies.replica.state, now: now)
        let backlog = backlog(of: function)
        do {
            let template = try await dependencies.secrets.specification(of: function)
            try await dependencies.propose(
                calls.map { call in
                    let job = template.call(FunctionCall(inputs: call.inputs))
                    return NewCall(job, arrived: now, origin: .trigger(objects: call.keys, names: [], backlog: backlog))
                },
                of: function,
                in: term
            )
            report.callError = nil
        } catch {
            report.callError = String("\(error)".prefix(500))
            nextProposal = .now + Self.retryDelay
        }
    }

    private func exchange(for function: JobRecord) async throws -> Duration {
        let state = await dependencies.replica.state
        let receipts = planner.takeReceipts(of: function.id, in: state)
        let count = planner.capacity(of: function, in: state)
        if count > 0 || !receipts.isEmpty || nextLook <= .now || connection == nil {
            let batch = try await connect(for: function).exchange(acknowledging: receipts, taking: count)
            var generator = SystemRandomNumberGenerator()
            planner.receive(batch.messages) { hexDigits(generator.next(), count: 16) }
            nextLook = .now + Self.backlogInterval
            report.backlog = batch.backlog
            report.summary.skipped = batch.skipped
            report.lastListing = dependencies.now()
            if !batch.messages.isEmpty { report.lastEvent = report.lastListing }
            // A login that may receive but not acknowledge would otherwise seem to recover with each connection.
            if batch.messages.isEmpty || !receipts.isEmpty { await setError(nil) }
            if !batch.messages.isEmpty { return .zero }
        }
        await recordBacklog(of: function)
        // The short pause protects against a server that does not wait for messages.
        return count > 0 ? .milliseconds(50) : planner.heldCount > 0 ? Self.retryDelay : nextLook - .now
    }

    private func connect(for function: JobRecord) async throws -> any QueueConnection {
        if let connection { return connection.queue }
        let queue = try await dependencies.source.connect(toQueueOf: function)
        connection = (queue, .now + Self.connectionLifetime)
        return queue
    }

    private func disconnect() async {
        guard let queue = connection?.queue else { return }
        let receipts = planner.takeReceipts(of: original.id, in: await dependencies.replica.state)
        if !receipts.isEmpty { _ = try? await queue.exchange(acknowledging: receipts, taking: 0) }
        await queue.close()
        connection = nil
        planner = MessagePlanner()
        report.callError = nil
    }

    private func setError(_ error: String?) async {
        let hasChanged = (error == nil) != (report.listingError == nil)
        report.listingError = error
        if error == nil { failureCount = 0 }
        if hasChanged { await dependencies.recordOutage(error, of: original, in: term) }
    }

    /// The number of calls that the waiting messages will need.
    private func backlog(of function: JobRecord) -> Int {
        min(report.backlog, 1_000_000) / (function.specification.function?.batchFiles ?? 1)
    }

    /// Tells autoscaling about messages that arrive while no call ends, and so no new call records the backlog.
    private func recordBacklog(of function: JobRecord) async {
        let state = await dependencies.replica.state
        let backlog = backlog(of: function)
        guard nextBacklogRecord <= .now, state.job(function.id)?.function?.backlog != backlog,
            state.count(of: .throttled(by: function.id)) > 0
        else { return }
        nextBacklogRecord = .now + Self.backlogInterval
        let command = FunctionCommand.setBacklog(function: function.id, backlog: backlog, time: dependencies.now())
        // The next look repeats a proposal that has failed.
        _ = try? await dependencies.replica.propose(.function(command), in: term)
    }
}
