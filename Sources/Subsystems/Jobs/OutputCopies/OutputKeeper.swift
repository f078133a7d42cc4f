import AgentMessages
import ClusterState
import ControlMessages
import JobModel
import LinuxSystem
import Logging
import Methods
import Peers
import Replication
import SwiftProtobuf
import Synchronization
import Transport

/// Stores the copies that other nodes offer, and deletes those whose originals, jobs or datasets are gone.
struct OutputKeeper: Sendable {
    private static let itemLimit = 1000

    let context: OutputCopyContext
    private var copies: CopiedOutputs { context.copies }
    private var replica: Replica { context.replica }

    // MARK: Offers

    /// Makes the copies equal to an offer; only the origin itself can delete or replace a copy.
    func accept(_ offer: WireOutputOffer, from sender: NodeID) async throws -> WireOutputOfferReply {
        let origin = NodeDisk(node: NodeID(rawValue: offer.origin), member: offer.member)
        guard offer.items.count <= Self.itemLimit, FolderTransfer.isSafeName(offer.origin),
            offer.items.allSatisfy(\.isWellFormed)
        else { throw RPCFailure(.invalid, "node \(sender) has offered output with an invalid name") }
        let mirrors = origin.node == sender
        if !mirrors {
            let query = OutputOriginsQuery(origins: [.init(disk: origin, updated: WallClock.now())])
            guard try await replica.answer(query, for: context.node, retries: false) != [.present] else {
                throw RPCFailure(.forbidden, "node \(origin.node) is in the cluster, and offers its output itself")
            }
        }
        let store = try copies.store(of: origin)
        let known = try await tryOnThread { try store.usedVersions() }
        let withdrawn = try await replica.withdrawn(
            among: Set(offer.items.flatMap(\.datasets)).subtracting(known),
            for: context.node
        )
        let items = offer.items.enumerated().filter { withdrawn.isDisjoint(with: $0.element.datasets) }
        let wanted = items.map(\.element)
        let number = UInt64.random(in: .min ... .max)
        store.arrivingJobs.withLock { $0[number] = wanted.map(\.job) }
        defer { store.arrivingJobs.withLock { $0[number] = nil } }
        let missingLogs = try await tryOnThread {
            try store.recordUses(of: wanted)
            if wanted.contains(where: { $0.hasKept || !$0.logs.isEmpty }) { try store.markUpdated() }
            return try store.storeSmallLogs(of: wanted.filter(\.keptID.isEmpty), mirrors: mirrors)
        }
        var reply = WireOutputOfferReply()
        for (position, item) in items {
            do {
                for key in item.keptID.isEmpty ? missingLogs[item.job] ?? [] : [] {
                    try await fetch(key, from: sender, into: store)
                }
                if !item.keptID.isEmpty, mirrors { try await mirror(item, from: sender, into: store) }
            } catch let error where (error as? RPCFailure)?.code != .unavailable && !Task.isCancelled {
                // The error may name a file of restricted data.
                let reason = withoutPaths("\(error)")
                context.logger.info("output.copy.declined", metadata: ["job": "\(item.job)", "error": "\(reason)"])
                reply.declined.append(UInt32(position))
            }
        }
        // A version may have been withdrawn meanwhile.
        if try await !replica.withdrawn(among: Set(wanted.flatMap(\.datasets)), for: context.node).isEmpty {
            try await store.purgeWithdrawn(replica, on: context.node)
        }
        return reply
    }

    private func request(from store: OutputStore) -> WireOutputOfferRead {
        .with {
            $0.origin = store.origin.node.rawValue
            $0.member = store.origin.member
        }
    }

    private func fetch(_ key: ContainerKey, from sender: NodeID, into store: OutputStore) async throws {
        var request = request(from: store)
        request.job = key.job.rawValue
        request.incarnation = key.incarnation.rawValue
        try await OutputFolders(stateFolder: store.folder).receiveLogs(from: sender) { take in
            try await context.link.stream(.outputOfferRead, request, from: sender) { try take($0.log) }
        }
    }

    private func mirror(_ item: WireOutputOfferItem, from sender: NodeID, into store: OutputStore) async throws {
        let id = item.keptID
        if try FileSystem.exists(store.kept.folder(of: id)) {
            if item.hasKept, try store.kept.description(of: id).keptUnixSeconds == item.kept.keptUnixSeconds { return }
            try await store.kept.discard(id)
        }
        guard item.hasKept else { return }
        // A copy must not take the space that this node's own jobs need.
        guard try item.kept.sizeBytes <= FileSystem.space(at: store.folder).available.rawValue / 2 else {
            throw FolderTransfer.Failure(description: "it would take more than half of the free space")
        }
        var request = request(from: store)
        request.keptID = id
        let check = item.isLimited ? context.spaceCheck(UserID(rawValue: item.kept.user)) : nil
        try await store.kept.receive(item.kept, from: sender, requireSpace: check) { take in
            try await context.link.stream(.outputOfferRead, request, from: sender) { try await take($0.kept) }
        }
    }

    // MARK: Upkeep

    /// Deletes what the origin could not tell this node to delete, because one of them was down.
    func sweep(_ store: OutputStore, isOriginPresent: Bool) async throws {
        await store.kept.expireResults(now: context.now())
        await store.kept.expireFiles(now: context.now())
        let fates = try await replica.fates(of: tryOnThread { try store.logs.jobs() })
        try await tryOnThread { for (job, fate) in fates where fate == .missing { try store.logs.remove(job) } }
        let ids = await onThread { store.kept.ids + store.kept.filesIDs }
        guard isOriginPresent, let originals = try? await originals(among: ids, of: store) else { return }
        // The answer may have come from a new disk, which the state names before the node serves requests.
        let query = OutputOriginsQuery(origins: [.init(disk: store.origin, updated: store.updated)])
        guard try await replica.answer(query, for: context.node, retries: false) == [.present] else { return }
        for id in ids where !originals.contains(id) { try await store.kept.discard(id) }
    }

    /// Turns the copied kept items of a node that is gone into this node's own, which users can store and remove.
    func adoptKeptItems(of store: OutputStore) async throws {
        let ids = await onThread { store.keptIDs }
        guard !ids.isEmpty else { return }
        try await store.purgeWithdrawn(replica, on: context.node)
        // A node that has joined again with a new database may still have its files.
        let originals = (try? await originals(among: ids, of: store)) ?? []
        let own = KeptOutputs(stateFolder: copies.stateFolder)
        for id in ids {
            try await tryOnThread {
                let copy = try store.kept.folder(of: id)
                guard !originals.contains(id), FileSystem.exists(copy), try !FileSystem.exists(own.folder(of: id))
                else { return }
                try own.keep(copy, as: store.kept.description(of: id))
            }
            try await store.kept.discard(id)
        }
        context.logger.notice("output.adopted", metadata: ["origin": "\(store.origin.node)", "items": "\(ids.count)"])
    }

    /// Asks the origin which of these kept items it has.
    private func originals(among ids: [String], of store: OutputStore) async throws -> Set<String> {
        var found: Set<String> = []
        for start in stride(from: 0, to: ids.count, by: Self.itemLimit) {
            let request = WireOutputFindRequest.with { $0.keptIds = Array(ids[start...].prefix(Self.itemLimit)) }
            found.formUnion(try await context.link.call(.outputFind, request, on: store.origin.node).keptIds)
        }
        return found
    }
}

extension WireOutputOfferItem {
    /// Whether its names are safe as parts of paths, and as words in a file.
    fileprivate var isWellFormed: Bool {
        let names = keptID.isEmpty ? [job] : hasKept ? [job, keptID] : [keptID]
        return names.allSatisfy(FolderTransfer.isSafeName) && (!hasKept || kept.id == keptID)
            && !(datasets + [job]).contains { $0.contains(where: \.isWhitespace) }
    }
}
