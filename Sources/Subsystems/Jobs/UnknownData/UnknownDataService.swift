import ClusterState
package import ControlMessages
import Copies
package import FoundationEssentials
package import JobModel
package import Logging
package import Methods
import Peers
package import Replication
import ServiceLifecycle
package import SubsystemCore
import SwiftProtobuf
import Transport

/// One kind of user data that is on a node but not in the cluster state, for example after a backup was restored.
package protocol UnknownDataStore: Sendable {
    /// The kind of data, which is also the prefix of each item's ID.
    var kind: WireUnknownItem.Kind { get }
    func unknownItems() async throws -> [WireUnknownItem]
    /// The JSON record that the leader needs to adopt a listed item, that is, to add it to the cluster state.
    ///
    /// Throws if the item must not be adopted.
    func adoptionRecord(of item: WireUnknownItem) async throws -> Data
    /// Deletes a listed item.
    func delete(_ item: WireUnknownItem) async throws
}

/// Reports data on this node that the cluster state has no record of.
///
/// Only this service deletes such data, and only at the leader's request.
package actor UnknownDataService: Service {
    /// The maximum number of items in one reply.
    package static let itemLimit = 500

    private let node: NodeID
    private let replica: Replica
    private let stores: [any UnknownDataStore]
    private let logger: Logger
    /// The kinds of data that the last scan found.
    private var foundKinds: Set<WireUnknownItem.Kind> = []
    private var nextScan = ContinuousClock.now
    private var scannedStorages: [VolumeStorage] = []

    package init(node: NodeID, replica: Replica, stores: [any UnknownDataStore], logger: Logger) {
        self.node = node
        self.replica = replica
        self.stores = stores
        self.logger = logger
    }

    package func run() async throws {
        await repeatUntilShutdown(every: .seconds(2), unless: replica.idleBackoff) {
            await self.scanIfDue()
            return .cluster
        }
    }

    private func scanIfDue() async {
        let storages = await replica.state.volumes.storages
        guard nextScan <= .now || storages != scannedStorages, await replica.isCurrent(on: node) else { return }
        scannedStorages = storages
        nextScan = .now + .seconds(600)
        let reply = await list("")
        let kinds = Set(reply.items.compactMap(\.kind))
        if !kinds.isSubset(of: foundKinds) {
            logger.warning("unknown.kept", metadata: ["items": "\(reply.items.count)"])
        }
        foundKinds = kinds
        if !kinds.isEmpty || !reply.warnings.isEmpty { nextScan = min(nextScan, .now + .seconds(30)) }
    }

    /// Lists the items whose IDs begin with the path components in `prefix`.
    private func list(_ prefix: String) async -> WireUnknownReply {
        var reply = WireUnknownReply()
        for store in stores where prefix.isEmpty || prefix.hasPrefix(store.kind.rawValue) {
            do { reply.items += try await store.unknownItems().filter { $0.isSelected(by: prefix) } } catch {
                let reason = (error as? RPCFailure)?.message ?? "\(error)"
                reply.warnings.append("Node \(node) cannot list its \(store.kind.plural): \(reason).")
            }
        }
        return reply
    }

    /// Lists, describes or deletes items at the leader's request.
    package func perform(_ order: WireUnknownOrder) async throws -> WireUnknownReply {
        guard await replica.isCurrent(on: node) else {
            throw RPCFailure(.unavailable, "node \(node) has not caught up with the leader; try again")
        }
        // Scan again soon, because an adoption or deletion may follow.
        defer { nextScan = .now + .seconds(2) }
        var reply = await list(order.id)
        if order.step == .list { return reply.bounded }
        reply.items.removeAll { $0.id != order.id }
        guard let item = reply.items.first, let store = stores.first(where: { $0.kind == item.kind }) else {
            if let warning = reply.warnings.first { throw RPCFailure(.unavailable, warning) }
            return reply
        }
        do {
            switch order.step {
            case .describe: reply.items[0].record = try await store.adoptionRecord(of: item)
            case .delete:
                try await store.delete(item)
                logger.notice("unknown.deleted", metadata: ["item": "\(item.id)"])
            case .list, .UNRECOGNIZED:
                throw RPCFailure(.unimplemented, "node \(node) does not support this operation; upgrade it")
            }
        } catch { throw RPCFailure(refusing: error) ?? RPCFailure(.conflict, "node \(node): \(error)") }
        return reply
    }

    fileprivate func handleOrder(_ order: WireUnknownOrder, _ call: RPCCall) async throws -> WireUnknownReply {
        try await replica.requireVoter(call)
        return try await perform(order)
    }

    fileprivate func problems() async -> [Problem] {
        var problems = await replica.state.strandedStorages.map { storage in
            let message =
                "No node has the volumes of storage '\(storage.name)', so their jobs wait. An administrator must say where "
                + "they are with `godwit volume storage set \(storage.name) --node NODE --repoint`."
            return Problem(Reason(.volumesStranded), message: message)
        }
        guard !foundKinds.isEmpty else { return problems }
        let kinds = foundKinds.map(\.plural).sorted().joined(separator: ", ")
        let message =
            "Data that the cluster has no record of is being kept (\(kinds)). An administrator can adopt or delete it; "
            + "see `godwit cluster unknown list`."
        problems.append(Problem(Reason(.unknownData, node: node), message: message))
        return problems
    }
}

extension WireUnknownItem {
    /// The kind of an item, which is the first component of its ID.
    ///
    /// The cases are in order of adoption, because a job needs its datasets and volumes to exist first.
    package enum Kind: String, Sendable, CaseIterable {
        case dataset, volume, checkpoint, logs

        fileprivate var plural: String {
            switch self {
            case .dataset: "datasets"
            case .volume: "volumes"
            case .checkpoint: "checkpoints"
            case .logs: "logs"
            }
        }
    }

    package init(_ kind: Kind, _ name: String) {
        self.init()
        id = "\(kind.rawValue)/\(name)"
    }

    /// The item's kind; nil if the kind was introduced by a later release.
    package var kind: Kind? { Kind(rawValue: String(id.prefix { $0 != "/" })) }

    /// The item's ID without the kind prefix.
    package var name: String { String(id.drop { $0 != "/" }.dropFirst()) }

    fileprivate func isSelected(by prefix: String) -> Bool {
        prefix.isEmpty || (id + "/").hasPrefix(prefix.hasSuffix("/") ? prefix : prefix + "/")
    }
}

extension WireUnknownReply {
    /// The reply with its items sorted for adoption and cut to the limit.
    package var bounded: Self {
        func rank(_ item: WireUnknownItem) -> (Int, Double, String) {
            (WireUnknownItem.Kind.allCases.firstIndex { $0 == item.kind } ?? .max, item.timeUnixSeconds, item.id)
        }
        var reply = self
        reply.items = Array(items.sorted { rank($0) < rank($1) }.prefix(UnknownDataService.itemLimit))
        if reply.items.count < items.count {
            reply.warnings.append("The list is truncated to \(UnknownDataService.itemLimit) items.")
        }
        reply.warnings = Array(Set(reply.warnings).sorted().prefix(100))
        return reply
    }
}

extension Subsystem {
    /// Reports the data on this node that the state has no record of.
    package static func unknownData(_ service: UnknownDataService) -> Subsystem {
        Subsystem(
            "unknown",
            routes: [Route(.unknownOrder) { try await service.handleOrder($0, $1) }],
            services: [service],
            problems: { await service.problems() }
        )
    }
}

extension Method<WireUnknownOrder, WireUnknownReply> {
    /// Asks a node to list, describe or delete its unknown data.
    package static let unknownOrder = Self(
        .unknownOrder,
        routing: .local,
        permission: .node,
        on: .votersOnly,
        lineage: .field(\.lineage),
        timeout: { .seconds($0.step == .delete ? 850 : 20) }
    )
}
