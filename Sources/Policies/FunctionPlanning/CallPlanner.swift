package import ClusterState
package import JobModel

/// Turns the objects that a function's trigger has listed into calls.
///
/// Retries that are due come first, and then the oldest objects in batches. The number of unfinished calls is limited
/// to twice the function's concurrency limit (`atOnce`), and no two of them are for the same object name.
package struct CallPlanner: Sendable {
    /// A call that is to be made.
    package enum Step: Sendable, Equatable {
        /// A call for these objects, whose deadline counts from `arrived`; about `backlog` more calls will follow.
        case call([Listing.Item], arrived: Timestamp, backlog: Int)
        /// A retry of this failed call.
        case retry(JobRecord)
    }

    /// The maximum number of calls per plan, so that other writes to the cluster state are not delayed for long.
    private static let stepLimit = 64

    /// The time at which a partial batch must be sent, or nil if none is waiting.
    package private(set) var deadline: Timestamp?
    private var backlog: ArraySlice<Listing.Item> = []
    /// The number of objects that the last listing found beyond its limit.
    private var overflowCount = 0
    /// The time at which the partial batch began to wait.
    ///
    /// It bounds the wait if the storage's clock is ahead of the leader's.
    private var batchStartTime: Timestamp?

    package init() {}

    /// How many objects are known to need a call.
    package var pendingCount: Int { backlog.count + overflowCount }

    /// Replaces the backlog with the result of a complete listing.
    package mutating func receive(_ listing: Listing) {
        backlog = listing.oldestItems[...]
        overflowCount = listing.overflowCount
    }

    /// Whether to list the source now, because waiting for the trigger's interval would delay calls.
    package func needsListing(for settings: FunctionSettings, hasEvent: Bool) -> Bool {
        let isBacklogLow = backlog.count < min(2 * settings.atOnce * settings.batchFiles, Listing.limit / 2)
        return isBacklogLow && hasEvent || overflowCount > 0 && backlog.count < settings.batchFiles
    }

    /// The calls to create now, within the function's concurrency limit.
    package mutating func steps(for function: JobRecord, in state: ClusterState, now: Timestamp) -> [Step] {
        let handled = state.handledObjects(of: function.id)
        backlog = backlog.drop { handled.contains($0.key) }
        deadline = nil
        guard let settings = function.specification.function, let status = function.function, function.mayQueueChildren
        else {
            return []
        }
        let unfinishedCalls = state.jobs(in: .children(of: function.id)).filter { $0.caller == nil }
        var namesInProgress = Set(unfinishedCalls.flatMap { $0.call?.names ?? [] })
        let freeSlots = min(2 * settings.atOnce - unfinishedCalls.count, Self.stepLimit)
        var steps: [Step] = []
        for failed in state.jobs(in: .dueCalls(of: function.id)) {
            guard steps.count < freeSlots else { break }
            guard namesInProgress.isDisjoint(with: failed.call?.names ?? []) else { continue }
            namesInProgress.formUnion(failed.call?.names ?? [])
            steps.append(.retry(failed))
        }
        guard !state.isStalled(function) else { return steps }
        var remainingItems = backlog
        while steps.count < freeSlots {
            var batch: [Listing.Item] = []
            while batch.count < settings.batchFiles, let item = remainingItems.popFirst() {
                if !handled.contains(item.key), namesInProgress.insert(item.nameHash).inserted { batch.append(item) }
            }
            guard let first = batch.first else { break }
            let arrived = min(max(first.object.arrivalTime, status.triggerSince), now)
            if batch.count < settings.batchFiles {
                // The last listing was truncated, so the next one will fill this batch.
                guard overflowCount == 0 else { break }
                let due = min(arrived, batchStartTime ?? now) + settings.batchWait
                guard due <= now else {
                    deadline = due
                    batchStartTime = batchStartTime ?? now
                    break
                }
            }
            batchStartTime = nil
            steps.append(
                .call(batch, arrived: arrived, backlog: (remainingItems.count + overflowCount) / settings.batchFiles)
            )
        }
        return steps
    }
}

extension CallPlanner.Step {
    /// The cause of the call, which the state machine uses to validate it.
    package var origin: FunctionCommand.Origin {
        switch self {
        case .call(let items, _, let backlog):
            .trigger(objects: items.map(\.key), names: items.map(\.nameHash), backlog: backlog)
        case .retry(let failed): .retry(of: failed.id)
        }
    }
}
