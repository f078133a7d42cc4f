package import JobModel
import ClusterState
import FunctionPlanning
import Raft
import Replication
import Secrets
import SubsystemCore

/// The status of a function's trigger, kept on the leader.
package struct TriggerReport: Sendable, Equatable {
    /// The time of the last successful listing.
    package var lastListing: Timestamp?
    package var lastEvent: Timestamp?
    /// Why the newest listing failed.
    package var listingError: String?
    /// Why the newest attempt to make calls failed.
    package var callError: String?
    /// The number of objects that are waiting for a call.
    package var backlog = 0
    /// The files that the last listing left out.
    package var summary = ListingSummary()
}

/// Lists a function's trigger source, and creates a call (a job) for its new files.
///
/// A runner lasts for one version of the function and one term of this leader.
actor FunctionRunner {
    /// The wait after a failure, unless the trigger's interval is shorter.
    private static let retryDelay = Duration.seconds(2)
    /// The maximum delay before a failed listing is retried.
    ///
    /// It is short because the change event that prompted the listing will not be sent again.
    private static let outageInterval = Duration.seconds(10)

    private var report = TriggerReport()
    /// Set if the trigger is a queue, which leaves only the retries to this runner.
    private var queueReader: QueueReader?
    private let id: JobID
    private let term: Term
    private let dependencies: FunctionDependencies
    private let listingLoop = WakeableLoop()
    /// Woken when the function or one of its calls has changed.
    nonisolated let callLoop = WakeableLoop()
    private var planner = CallPlanner()
    /// Whether an event has arrived since the last listing began.
    private var hasEvent = false
    private var isListing = false
    private var wasPaused = false

    init(of function: JobID, in term: Term, _ dependencies: FunctionDependencies) {
        id = function
        self.term = term
        self.dependencies = dependencies
    }

    /// Watches the source and creates calls until the task is cancelled.
    func run(_ function: JobRecord) async {
        let events = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        if function.specification.files.trigger?.queue != nil {
            queueReader = QueueReader(of: function, in: term, dependencies)
        }
        await withDiscardingTaskGroup { [queueReader] group in
            group.addTask(name: "function.calls") { await self.callLoop.run { await self.makeCalls(of: function) } }
            if let queueReader { return group.addTask(name: "function.queue") { await queueReader.run() } }
            guard let trigger = function.specification.files.trigger else { return }
            group.addTask(name: "function.list") { await self.listingLoop.run { await self.list(function, trigger) } }
            group.addTask(name: "function.events") { for await _ in events.stream { await self.requestListing() } }
            group.addTask(name: "function.watch") { [dependencies] in
                repeat {
                    await dependencies.source.watch(function) { events.continuation.yield() }
                } while (try? await Task.sleep(for: max(trigger.interval, Self.retryDelay))) != nil
            }
        }
    }

    /// The status of the trigger.
    func currentReport() async -> TriggerReport {
        guard var combined = await queueReader?.report else { return report }
        combined.callError = combined.callError ?? report.callError
        return combined
    }

    /// Records an event which suggests that the source has new files.
    func requestListing() {
        hasEvent = true
        report.lastEvent = dependencies.now()
        callLoop.wake()
    }

    // MARK: Listing

    private func list(_ function: JobRecord, _ trigger: FunctionTrigger) async -> Duration {
        hasEvent = false
        isListing = true
        let began = ContinuousClock.now
        let previousError = report.listingError
        do {
            let (listing, summary) = try await dependencies.listing(of: function, trigger)
            planner.receive(listing)
            report.summary = summary
            report.lastListing = dependencies.now()
            report.listingError = nil
            for group in listing.skipped.groups {
                report.summary.skipped.add(count: group.count, named: group.names, because: group.cause)
            }
            callLoop.wake()
        } catch {
            guard !Task.isCancelled else { return .zero }
            // Calls could not fetch their files either, so none are made until a listing succeeds.
            planner = CallPlanner()
            report.listingError = String("\(error)".prefix(500))
        }
        let duration = began.duration(to: .now)
        let hasFailed = report.listingError != nil
        if hasFailed != (previousError != nil) {
            await dependencies.recordOutage(report.listingError, of: function, in: term)
        }
        // Pause so that listing takes at most half of the time, however many events arrive.
        try? await Task.sleep(for: hasFailed ? min(trigger.interval, Self.retryDelay) : min(duration, .seconds(10)))
        isListing = false
        callLoop.wake()
        let regularInterval = max(trigger.interval, min(duration * 4, .seconds(60)))
        return hasFailed
            ? min(trigger.interval, Self.outageInterval)
            : min(regularInterval, report.summary.settlesIn ?? regularInterval)
    }

    // MARK: Calling

    private func makeCalls(of originalRecord: JobRecord) async -> Duration? {
        queueReader?.loop.wake()
        let state = await dependencies.replica.state
        let now = dependencies.now()
        // Stop if the function was updated: the backlog belongs to this version, and the new version gets its own
        // runner.
        guard let function = state.job(id), function.function?.version == originalRecord.function?.version,
            let settings = function.specification.function
        else { return nil }
        // Drop the backlog after a pause, since users pause a function to remove files from its source.
        if wasPaused, !function.isOnHold {
            planner = CallPlanner()
            hasEvent = true
        }
        wasPaused = function.isOnHold
        let steps = planner.steps(for: function, in: state, now: now)
        report.backlog = planner.pendingCount
        if !isListing, planner.needsListing(for: settings, hasEvent: hasEvent) { listingLoop.wake() }
        do {
            if !steps.isEmpty { try await propose(steps, of: function, now: now) }
            report.callError = nil
        } catch {
            report.callError = String("\(error)".prefix(500))
            return Self.retryDelay
        }
        return steps.isEmpty ? planner.deadline.map { $0 - now } : .zero
    }

    private func propose(_ steps: [CallPlanner.Step], of function: JobRecord, now: Timestamp) async throws {
        let secrets = dependencies.secrets
        let template = try await secrets.specification(of: function)
        var calls = [NewCall]()
        for step in steps {
            switch step {
            case .call(let items, let arrived, _):
                let inputs = items.map { FunctionCall.Input(name: $0.object.name, size: $0.object.size) }
                calls.append(
                    NewCall(template.call(FunctionCall(inputs: inputs)), arrived: arrived, origin: step.origin)
                )
            case .retry(let failed):
                let job = template.call(repeating: try await secrets.specification(of: failed))
                calls.append(NewCall(job, arrived: now, origin: step.origin))
            }
        }
        try await dependencies.propose(calls, of: function, in: term)
    }
}

extension FunctionDependencies {
    /// Lists the source outside the runner's actor, so that the runner can keep creating calls.
    @concurrent
    fileprivate func listing(
        of function: JobRecord,
        _ trigger: FunctionTrigger
    ) async throws -> (Listing, ListingSummary) {
        var listing = Listing(
            of: trigger,
            handled: await replica.state.handledObjects(of: function.id),
            watchedSince: function.function?.triggerSince ?? .epoch
        )
        let summary = try await source.list(function) { listing.add($0) }
        return (listing, summary)
    }
}
