import AgentMessages
import ClusterState
import ControlMessages
import Copies
package import JobModel
import LinuxSystem
package import Logging
import Methods
package import Peers
import Raft
package import Replication
import ServiceLifecycle
package import SubsystemCore
import SwiftProtobuf
import TLS
import Transport

/// What the copying of output needs from the rest of the agent.
package struct OutputCopyContext: Sendable {
    let node: NodeID
    let replica: Replica
    let link: any PeerLink
    let copies: CopiedOutputs
    let logger: Logger
    let now: @Sendable () -> Timestamp
    /// Returns a check that throws once a user stores too much on this node.
    package var spaceCheck: @Sendable (UserID) -> (@Sendable () async throws -> Void)? = { _ in nil }

    package init(
        node: NodeID,
        replica: Replica,
        link: any PeerLink,
        copies: CopiedOutputs,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.replica = replica
        self.link = link
        self.copies = copies
        self.logger = logger
        self.now = now
    }
}

/// Copies this node's logs, results and kept output to another node, and looks after the copies that it has of others.
actor OutputCopyService: Service {
    /// The interval between reviews on a worker, which must ask the leader; a full replica follows each change.
    private static let workerPeriod = Duration.seconds(120)
    private static let sweepPeriod = Duration.seconds(3600)

    private let context: OutputCopyContext
    private let keeper: OutputKeeper
    private let own: OutputCopier
    /// The copiers of the logs of nodes that are gone.
    private var orphans: [NodeDisk: (copier: OutputCopier, task: Task<Void, Never>)] = [:]
    private var nextReview = ContinuousClock.now
    private var nextSweep = ContinuousClock.now + .seconds(60)

    init(_ context: OutputCopyContext) {
        self.context = context
        keeper = OutputKeeper(context: context)
        let disk = NodeDisk(node: context.node, member: context.replica.member.rawValue)
        own = OutputCopier(OutputStore(origin: disk, folder: context.copies.stateFolder), context)
    }

    nonisolated func run() async throws {
        for store in context.copies.all { OutputFolders(stateFolder: store.folder).removeLeftovers() }
        let copying = Task(name: "output.copier") { await own.run() }
        await repeatUntilShutdown(every: .seconds(2), unless: context.replica.idleBackoff) { [self] in
            do { try await reconcile() } catch {
                context.logger.debug("output.review.failed", metadata: ["error": "\(withoutPaths("\(error)"))"])
            }
            return .cluster
        }
        let tasks = await [copying] + orphans.values.map(\.task)
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
    }

    private func reconcile() async throws {
        let replica = context.replica
        guard await replica.isCurrent(on: context.node) else { return }
        guard await !replica.isView || nextReview <= .now else { return }
        try await own.review()
        try await reviewCopies()
        nextReview = .now + Self.workerPeriod
    }

    private func reviewCopies() async throws {
        let stores = context.copies.all
        guard !stores.isEmpty else { return }
        let query = OutputOriginsQuery(origins: stores.map { .init(disk: $0.origin, updated: $0.updated) })
        let fates = try await context.replica.answer(query, for: context.node, retries: false)
        let sweeps = nextSweep <= .now
        if sweeps { nextSweep = .now + Self.sweepPeriod }
        for (store, fate) in zip(stores, fates) {
            var isNeeded = fate != .collected
            if isNeeded, sweeps {
                try await keeper.sweep(store, isOriginPresent: fate == .present)
                try await tryOnThread { try store.pruneUses() }
                isNeeded = try await tryOnThread { try fate == .present || !store.items(since: .epoch).isEmpty }
            }
            if !isNeeded || fate == .present, let orphan = orphans.removeValue(forKey: store.origin) {
                orphan.task.cancel()
                await orphan.task.value
            }
            if !isNeeded {
                try await tryOnThread { [context] in try context.copies.remove(store) }
            } else if fate == .gone {
                try await keeper.adoptKeptItems(of: store)
                let copier = orphans[store.origin]?.copier ?? OutputCopier(store, context)
                if orphans[store.origin] == nil {
                    orphans[store.origin] = (copier, Task(name: "output.copier") { await copier.run() })
                }
                try await copier.review()
            }
        }
    }

    // MARK: Requests

    fileprivate nonisolated func accept(_ offer: WireOutputOffer, _ call: RPCCall) async throws -> WireOutputOfferReply
    {
        try await keeper.accept(offer, from: call.callingMember())
    }

    /// Sends an item of an open offer to the keeper that it was made to.
    fileprivate func send(_ request: WireOutputOfferRead, _ replies: Replies<WireOutputOfferPiece>) async throws {
        let origin = NodeDisk(node: NodeID(rawValue: request.origin), member: request.member)
        let job = JobID(rawValue: request.job)
        let item: OutputItem = request.keptID.isEmpty ? .logs(job) : .kept(request.keptID)
        guard let copier = origin == own.store.origin ? own : orphans[origin]?.copier,
            try await copier.isOffering(item, to: replies.call.callingMember())
        else { throw RPCFailure(.forbidden, "node \(context.node) has not offered this output to the caller") }
        try await Self.send(request, from: copier.store, replies)
    }

    private static func send(
        _ request: WireOutputOfferRead,
        from store: OutputStore,
        _ replies: Replies<WireOutputOfferPiece>
    ) async throws {
        do {
            if request.keptID.isEmpty {
                let incarnation = Incarnation(rawValue: request.incarnation)
                let key = ContainerKey(job: JobID(rawValue: request.job), incarnation: incarnation)
                try await OutputFolders.send(key, from: store.logs.files) { log in
                    try await replies.send(.with { $0.log = log })
                }
            } else {
                try await store.kept.send(.with { $0.id = request.keptID }) { kept in
                    try await replies.send(.with { $0.kept = kept })
                }
            }
        } catch let error as SystemError { throw RPCFailure(.conflict, "the output cannot be read: \(error.reason)") }
    }
}

extension RPCCall {
    /// The calling node; owned nodes take no part in copies, because their owners could forge other users' output.
    func callingMember() throws -> NodeID {
        guard peer.owner == nil else { throw RPCFailure(.forbidden, "an owned node has no copies of output") }
        return try request.callingNode()
    }
}

extension Subsystem {
    /// Keeps a second copy of the logs, results and kept output of ended containers.
    package static func outputCopies(_ context: OutputCopyContext) -> Subsystem {
        let service = OutputCopyService(context)
        let reader = OutputCopyReader(context)
        return Subsystem(
            "output",
            routes: [
                Route(.outputOffer, service.accept),
                Route(streaming: .outputOfferRead) { try await service.send($0, $1) },
                Route(.outputFind, reader.find), Route(streaming: .copiedLogs, reader.sendLogs),
            ],
            services: [service]
        )
    }
}
