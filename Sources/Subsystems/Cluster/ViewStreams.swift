import ClusterState
import JobModel
import Raft
import Replication
import Transport
import Waiting

/// The leader's open view streams, and the one task that feeds changes of the state to their dispatcher.
///
/// The task runs only while there are streams. It ends all of them when the leader's term ends.
actor ViewStreams {
    /// One node's stream.
    struct Handle: Sendable {
        let node: NodeID
        fileprivate let number: UInt64
        /// Yields when there may be an update, and finishes when the stream must end.
        let signals: AsyncStream<Void>
    }

    private struct Stream {
        let number: UInt64
        let signal: AsyncStream<Void>.Continuation
        /// Whether the next update is sent even if it is empty.
        var isUpdateDue = true
        var sentIndex: LogIndex = 0
    }

    /// How often leadership and membership are checked, because their changes are not published.
    ///
    /// It is also the interval between the batches of a broadcast.
    private static let checkInterval = Duration.milliseconds(250)
    private static let maximumPause = Duration.milliseconds(50)
    static let notLeaderFailure = RPCFailure(.unavailable, "this agent does not lead; try again", isSafeToRetry: true)

    private nonisolated let executor = DedicatedExecutor(name: "godwit-views")
    /// Runs this actor outside the cooperative thread pool, because a new leader encodes views for seconds.
    nonisolated var unownedExecutor: UnownedSerialExecutor { unsafe executor.asUnownedSerialExecutor() }

    private let replica: Replica
    private let hub: ChangeHub
    private var dispatcher = ViewDispatcher()
    /// The Raft status that belongs to the dispatcher's state.
    private var status: ReplicaStatus?
    private var subscription: ChangeHub.Subscription?
    private var streams: [NodeID: Stream] = [:]
    private var broadcasts = BroadcastQueue()
    private var lastNumber: UInt64 = 0
    /// The log indexes that nodes wait for, and that the dispatcher has not reached.
    private var awaitedIndexes: [NodeID: LogIndex] = [:]

    init(replica: Replica, hub: ChangeHub) {
        self.replica = replica
        self.hub = hub
    }

    /// Opens a stream in a term whose leadership the caller has confirmed, and ends the node's earlier stream.
    func open(
        for node: NodeID,
        owned: OwnedJobScan?,
        keeping jobs: [JobID],
        in term: Term
    ) async throws -> Handle {
        await refresh()
        try Task.checkCancellation()
        guard status?.term == term else { throw Self.notLeaderFailure }
        // The dispatcher stops the view of a worker only at the moment of its departure.
        guard owned != nil || dispatcher.state.node(node)?.state ?? .left != .left else {
            throw RPCFailure(.forbidden, "node \(node) has left the cluster; join again with --join")
        }
        remove(node)
        dispatcher.subscribe(node, owned: owned, keeping: jobs)
        let (signals, signal) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        lastNumber += 1
        let handle = Handle(node: node, number: lastNumber, signals: signals)
        streams[node] = Stream(number: lastNumber, signal: signal)
        signal.yield()
        if subscription == nil { startFeeding() }
        // A proposal that was answered before the stream existed has not asked it for an update.
        await refresh()
        return handle
    }

    func close(_ handle: Handle) {
        guard streams[handle.node]?.number == handle.number else { return }
        remove(handle.node)
        if streams.isEmpty { reset() }
    }

    /// Returns a stream's next update, if there is one; `authorize` gets the state that the update is taken from.
    func takeUpdate(for handle: Handle, authorize: @Sendable (ClusterState) throws -> Void) throws -> ViewUpdate? {
        guard let stream = streams[handle.node], stream.number == handle.number, let status else { return nil }
        try authorize(dispatcher.state)
        let changes = try dispatcher.takeChanges(for: handle.node, encode: ViewCoding.encodePart)
        guard stream.isUpdateDue || !changes.isEmpty else { return nil }
        streams[handle.node]?.isUpdateDue = false
        streams[handle.node]?.sentIndex = status.applied
        return ViewUpdate(changes, at: status.applied, of: status)
    }

    /// Makes a node's view reach an index that the replica has applied, with an empty update if necessary.
    func bring(_ node: NodeID, to index: LogIndex) {
        guard let stream = streams[node], let status, stream.sentIndex < index else { return }
        guard status.applied < index else { return requireUpdate(for: node) }
        awaitedIndexes[node] = max(index, awaitedIndexes[node] ?? 0)
        subscription?.wake()
    }

    private func startFeeding() {
        let subscription = hub.subscribe(toAll: true)
        self.subscription = subscription
        let timer = Task(name: "view.check") {
            while (try? await Task.sleep(for: Self.checkInterval)) != nil {
                subscription.wake()
                for node in broadcasts.takeBatch() { streams[node]?.signal.yield() }
            }
        }
        Task(name: "view.dispatch") {
            for await _ in subscription.changes where self.subscription === subscription {
                _ = subscription.takeChangedJobs()
                let busyTime = await refresh()
                if streams.isEmpty { reset() }
                // Changes accumulate during the pause, which limits the passes to about a fifth of a CPU.
                try? await Task.sleep(for: min(busyTime * 4, Self.maximumPause))
            }
            timer.cancel()
        }
    }

    /// Brings the dispatcher up to the replica's state, wakes the affected streams, and returns how long that took.
    @discardableResult
    private func refresh() async -> Duration {
        guard let (state, new) = await replica.leadersState else {
            reset()
            return .zero
        }
        if let status, status.term < new.term { reset() }
        let hasGroupChanged = status?.membership != new.membership
        // Concurrent calls may resume out of order. A failed write shortens the log, so `applied` decides first.
        if let status {
            guard new.term == status.term, new.applied >= status.applied,
                new.applied > status.applied || hasGroupChanged && new.lastIndex >= status.lastIndex
            else { return .zero }
        }
        let began = ContinuousClock.now
        status = new
        let members = ViewUpdate(ViewChanges(), at: new.applied, of: new).fullReplicas
        let replicas = members.compactMap { state.node(withMember: $0)?.node }
        var affected = dispatcher.advance(to: state, replicas: replicas)
        if hasGroupChanged {
            affected.formUnion(streams.keys)
            for node in affected { streams[node]?.isUpdateDue = true }
        }
        for node in broadcasts.admit(affected) { streams[node]?.signal.yield() }
        for (node, index) in exchange(&awaitedIndexes, with: [:]) { bring(node, to: index) }
        return began.duration(to: .now)
    }

    private func requireUpdate(for node: NodeID) {
        streams[node]?.isUpdateDue = true
        streams[node]?.signal.yield()
    }

    private func remove(_ node: NodeID) {
        streams.removeValue(forKey: node)?.signal.finish()
        dispatcher.unsubscribe(node)
        awaitedIndexes[node] = nil
    }

    /// Ends all streams, and releases the state.
    private func reset() {
        dispatcher = ViewDispatcher()
        broadcasts = BroadcastQueue()
        for node in Array(streams.keys) { remove(node) }
        status = nil
        subscription?.end()
        subscription = nil
    }
}
