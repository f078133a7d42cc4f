import AgentMessages
import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import LinuxSystem
import Logging
import Methods
import Peers
import Replication
import SwiftProtobuf
import Synchronization
import Transport

/// Keeps a second copy of one store's items on another node.
///
/// The store is this node's own output, or the copies of a node that is gone, which would otherwise exist only once.
actor OutputCopier {
    /// What survives a restart.
    private struct Progress: Codable, Equatable {
        struct Placement: Codable, Equatable {
            var sites: [SiteID]?
            /// Nil while no node may keep the copies.
            var keeper: NodeDisk?
        }

        /// The member ID under which the copies were made.
        var member: UInt64
        /// One for each site restriction that an item has had.
        var placements: [Placement] = []
        /// Everything that was written before this time has been copied.
        var copiedUntil = Timestamp.epoch
    }

    /// How long changes are gathered, so that many jobs share one request and one flush.
    private static let batchDelay = Duration.seconds(1)
    private static let batchLimit = (count: 500, bytes: 256 << 10)
    private static let retryDelay = Duration.seconds(5)
    /// How long a keeper may fail before another one is chosen.
    private static let failureLimit = Duration.seconds(120)
    /// The interval at which declined items are offered again, and the progress is saved.
    private static let slowPeriod = Duration.seconds(600)

    nonisolated let store: OutputStore
    private let context: OutputCopyContext
    private nonisolated let queue = Mutex(OutputQueue())
    private nonisolated let signals = OutputItem.Lane.allCases.map {
        (lane: $0, stream: AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1)))
    }
    private var progress: Progress
    /// The time from which the store must be searched for items; nil once that is done.
    private var scanStart: Timestamp?
    /// Whether the saved progress is out of date; a node without output writes nothing to its disk.
    private var hasProgressed = false
    private var failingSince: [NodeID: ContinuousClock.Instant] = [:]
    private var nextSlowPass = ContinuousClock.now + slowPeriod
    /// The offers that keepers are answering, which entitle them to read these items.
    private var openOffers: [OutputItem.Lane: (keeper: NodeID, items: Set<OutputItem>)] = [:]

    private nonisolated var progressFile: String { store.folder + "/output-copies.json" }

    init(_ store: OutputStore, _ context: OutputCopyContext) {
        self.store = store
        self.context = context
        let bytes = try? FileSystem.read(store.folder + "/output-copies.json")
        var saved = Progress(member: store.origin.member)
        if let bytes, let found = try? JSONDecoder().decode(Progress.self, from: Data(bytes)),
            found.member == saved.member
        {
            saved = found
        }
        progress = saved
        scanStart = saved.copiedUntil
    }

    /// Copies changes until it is cancelled.
    nonisolated func run() async {
        OutputChanges.observe(store.folder) { [self] in add([$0], changed: WallClock.now()) }
        defer { OutputChanges.observe(store.folder, nil) }
        await withDiscardingTaskGroup { group in
            for (lane, signal) in signals {
                group.addTask(name: "output.copy") {
                    for await _ in signal.stream {
                        try? await Task.sleep(for: Self.batchDelay)
                        while !Task.isCancelled, await self.copyBatch(from: lane) {}
                    }
                }
            }
        }
        await saveProgress()
    }

    private nonisolated func add(_ items: [OutputItem], changed time: Timestamp) {
        queue.withLock { for item in items { $0.add(item, changed: time) } }
        for (lane, signal) in signals where items.contains(where: { $0.lane == lane }) { signal.continuation.yield() }
    }

    func isOffering(_ item: OutputItem, to node: NodeID) -> Bool {
        openOffers[item.lane].map { $0.keeper == node && $0.items.contains(item) } ?? false
    }

    // MARK: Keepers

    /// Replaces keepers that are gone, and queues what a new keeper or an earlier agent has not copied.
    func review() async throws {
        _ = try await keeper(within: nil)
        for placement in progress.placements { try await choose(within: placement.sites) }
        if let start = scanStart {
            let keepers = progress.placements
            // Without a keeper there is nothing to do, and the first one starts a new search.
            if keepers.contains(where: { $0.keeper != nil }) {
                add(try await tryOnThread { [store] in try store.items(since: start) }, changed: start)
            }
            if keepers == progress.placements { scanStart = nil }
        }
        guard nextSlowPass <= .now else { return }
        nextSlowPass = .now + Self.slowPeriod
        queue.withLock { $0.retryDeclined() }
        for (_, signal) in signals { signal.continuation.yield() }
        saveProgress()
    }

    private func keeper(within sites: [SiteID]?) async throws -> NodeDisk? {
        if !progress.placements.contains(where: { $0.sites == sites }) { try await choose(within: sites) }
        return progress.placements.first { $0.sites == sites }?.keeper
    }

    private func choose(within sites: [SiteID]?) async throws {
        var query = OutputKeeperQuery(origin: store.origin.node, sites: sites)
        query.current = progress.placements.first { $0.sites == sites }?.keeper
        query.isFailing = query.current.flatMap { failingSince[$0.node] }.map { $0 + Self.failureLimit < .now } ?? false
        // An agent of an earlier release keeps no copies.
        let isPossible = await context.replica.hasNewestFormat
        let chosen = isPossible ? try await context.replica.answer(query, for: context.node, retries: false) : nil
        if let index = progress.placements.firstIndex(where: { $0.sites == sites }) {
            guard progress.placements[index].keeper != chosen else { return }
            if let old = progress.placements[index].keeper { failingSince[old.node] = nil }
            progress.placements[index].keeper = chosen
            scanStart = .epoch
        } else {
            progress.placements.append(Progress.Placement(sites: sites, keeper: chosen))
        }
        if FileSystem.exists(progressFile) { hasProgressed = true }
        saveProgress()
    }

    private func saveProgress() {
        guard exchange(&hasProgressed, with: false) else { return }
        // The margin covers an item that is on the disk but has not been noted yet.
        let now = WallClock.now() - .seconds(60)
        progress.copiedUntil = min(scanStart ?? now, queue.withLock { $0.oldestChange } ?? now, now)
        bestEffort("save the progress of copying output") {
            try FileSystem.writeAtomically([UInt8](JSONEncoder().encode(progress)), to: progressFile, mode: 0o600)
        }
    }

    // MARK: Offers

    /// Offers the next items of a lane, and returns false if there were none.
    private func copyBatch(from lane: OutputItem.Lane) async -> Bool {
        let items = queue.withLock { $0.take(from: lane, limit: Self.batchLimit.count) }
        guard !items.isEmpty else { return false }
        var failed: Set<OutputItem> = []
        var declined: Set<OutputItem> = []
        do {
            for (keeper, offered) in try await offers(of: items, unreadable: &declined) {
                do { declined.formUnion(try await send(offered, to: keeper, in: lane)) } catch {
                    failed.formUnion(offered.map(\.item))
                    guard failingSince[keeper] == nil, !Task.isCancelled else { continue }
                    failingSince[keeper] = .now
                    context.logger.info("output.copy.failed", metadata: ["keeper": "\(keeper)", "error": "\(error)"])
                }
            }
        } catch {
            failed = Set(items)
            context.logger.debug("output.copy.failed", metadata: ["error": "\(error)"])
        }
        queue.withLock { $0.finish(items, failed: failed, declined: declined.subtracting(failed)) }
        hasProgressed = true
        guard !failed.isEmpty else { return true }
        try? await Task.sleep(for: Self.retryDelay)
        if !Task.isCancelled { try? await review() }
        return true
    }

    private typealias Offered = (item: OutputItem, wire: WireOutputOfferItem)

    /// Describes items, and groups them by the keepers that their site restrictions allow.
    private func offers(of items: [OutputItem], unreadable: inout Set<OutputItem>) async throws -> [NodeID: [Offered]] {
        guard try await keeper(within: nil) != nil else { return [:] }
        let described = await onThread { [store] in items.map { try? store.describe($0) } }
        let present = described.compactMap(\.self).filter { $0.hasKept || !$0.logs.isEmpty }
        let records = try await context.replica.jobs(withIDs: present.map { JobID(rawValue: $0.job) })
        var offers: [NodeID: [Offered]] = [:]
        for (item, description) in zip(items, described) {
            guard var wire = description else {
                unreadable.insert(item)
                continue
            }
            guard wire.hasKept || !wire.logs.isEmpty else {
                // Which keeper has a deleted item is no longer known. Only the origin may delete its copies.
                for keeper in Set(progress.placements.compactMap(\.keeper?.node))
                where store.origin.node == context.node { offers[keeper, default: []].append((item, wire)) }
                continue
            }
            let record = records[JobID(rawValue: wire.job)]
            // Without a record or a description, the item's restrictions are unknown.
            guard record != nil || !wire.kept.user.isEmpty else { continue }
            let keptSites: [SiteID]? = wire.kept.sites.isEmpty ? nil : wire.kept.sites.map { SiteID(rawValue: $0) }
            let sites = SiteRestriction.intersection(of: [record?.specification.allowedSites, keptSites])
            let versions: [DatasetVersionID] = (record?.datasets?.inputs ?? []) + (record?.datasets?.outputs ?? [])
            wire.datasets = Set(versions.map(\.description) + wire.kept.datasets).sorted()
            wire.isLimited = record?.specification.isIsolated ?? true
            if let keeper = try await keeper(within: sites) { offers[keeper.node, default: []].append((item, wire)) }
        }
        return offers
    }

    /// Sends items in as many offers as their size needs, and returns those that the keeper has declined.
    private func send(_ items: [Offered], to keeper: NodeID, in lane: OutputItem.Lane) async throws -> [OutputItem] {
        defer { openOffers[lane] = nil }
        var rest = items[...]
        var declined: [OutputItem] = []
        while !rest.isEmpty {
            var offer = WireOutputOffer()
            offer.origin = store.origin.node.rawValue
            offer.member = store.origin.member
            var offered: [OutputItem] = []
            var byteCount = 0
            while byteCount < Self.batchLimit.bytes, let (item, wire) = rest.popFirst() {
                byteCount += try (wire.serializedBytes() as [UInt8]).count
                offer.items.append(wire)
                offered.append(item)
            }
            openOffers[lane] = (keeper, Set(offered))
            let reply = try await context.link.call(.outputOffer, offer, on: keeper)
            declined += reply.declined.filter { $0 < offered.count }.map { offered[Int($0)] }
            failingSince[keeper] = nil
        }
        return declined
    }
}
