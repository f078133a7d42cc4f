import ClusterState
import ControlMessages
import FoundationEssentials
import JobModel
import Methods
import Peers
import Replication
import Secrets
import SwiftProtobuf
import TLS
import Transport

/// Coordinates dataset transfers on the leader.
///
/// It authorizes the user, chooses a node and records the result, but never sees a manifest.
struct TransferHandler: Sendable {
    let service: ContentService

    private var replica: Replica { service.replica }

    // MARK: Choosing a node

    func open(_ request: WireDatasetOpenRequest, _ call: RPCCall) async throws -> WireDatasetOpenReply {
        guard let reference = DatasetReference(text: request.name),
            reference.number == nil || request.purpose == .download
        else { throw RPCFailure(.invalid, "the name of a dataset has 1 to 63 of a-z, 0-9 and -") }
        let user = call.requester
        let name = reference.name
        let now = service.now()
        if request.create {
            try await create(name, request, for: user)
        } else if request.purpose == .upload, name.personalOwner == user {
            try await createIfMissing(name, for: user)
        }
        let state = await replica.state
        var order = WireDatasetOrder.with {
            $0.name = name.rawValue
            $0.user = user.rawValue
        }
        let version: DatasetVersion?
        let nodes: [NodeID]
        switch request.purpose {
        case .download:
            let read = try state.readableVersion(reference, for: user, at: now)
            if let loss = state.lossMessage(of: read) { throw RPCFailure(.conflict, loss, reason: Reason(.dataLost)) }
            version = read
            nodes = try ranked(read.holders, within: read.sites, in: state)
            try await propose(.readDataset(read.id, by: user, time: now))
            order.version = UInt32(read.id.number)
            order.key = try await key(read.content.origin, of: read.creator)
            if let failed = nodes.first(where: { $0.rawValue == request.failedNodes.last }) {
                var verifyOrder = order
                verifyOrder.verify = true
                _ = try? await send(verifyOrder, to: failed)
            }
        case .upload, .scan:
            let dataset = try state.dataset(name, for: user, to: .write, at: now)
            let all = try ranked(state.members.map(\.node), within: dataset.sites, in: state)
            // An upload prefers a node with a replica of the newest version, since it needs only the changed files. A
            // scan prefers the agent that the user contacted, which is the most likely to reach the source.
            let holders = request.purpose == .upload ? dataset.newestUsable?.holders ?? [] : []
            let replicaNodesFirst = all.preferring { state.node($0)?.keepsReplicas == true }
            version = dataset.newestUsable
            nodes = replicaNodesFirst.preferring(holders.contains)
        case .search:
            let dataset = try state.managedDataset(name, by: user, isAdministrator: call.peer.right == .admin, at: now)
            let keptVersions = dataset.versions.filter(\.keepsFiles)
            guard let newest = dataset.newestUsable ?? keptVersions.last else {
                throw RPCFailure(.conflict, "dataset '\(name)' has no files; withdraw its versions by their numbers")
            }
            let sites = SiteRestriction.intersection(of: keptVersions.map(\.sites))
            version = newest
            nodes = try ranked(newest.holders, within: sites, in: state)
        case .UNRECOGNIZED: throw RPCFailure(.unimplemented, "the leader does not know this transfer; upgrade it")
        }
        var reply = WireDatasetOpenReply()
        reply.node = try await sendToFirstAvailable(
            of: nodes.preferring { !request.failedNodes.contains($0.rawValue) },
            order
        )
        .rawValue
        reply.version = WireDatasetTransferReply(name, version)
        if let source = version?.content.origin.wire { reply.source = source }
        return reply
    }

    private func create(_ name: DatasetID, _ request: WireDatasetOpenRequest, for user: UserID) async throws {
        let state = await replica.state
        let sites = request.sites.map { SiteID(rawValue: $0) }
        if let unknown = sites.first(where: { site in !state.members.contains { $0.site == site } }) {
            throw RPCFailure(.notFound, "there is no site '\(unknown.rawValue.prefix(63))'; see `godwit site list`")
        }
        let replicas = request.replicas == 0 ? Dataset.defaultReplicas : Int(request.replicas)
        let new = Dataset(name: name, owner: user, created: service.now(), sites: sites, replicas: replicas)
        _ = try ranked([], within: new.sites, in: state)
        // Resume an interrupted `create`.
        if let old = state.datasets[name], old.owner == user, old.removed == nil, old.sites == new.sites,
            old.replicas == replicas, old.versions.allSatisfy({ $0.removed != nil })
        {
            return
        }
        try await propose(.createDataset(new, first: nil))
    }

    /// Creates a personal dataset at its first upload; a removed one keeps its sites.
    private func createIfMissing(_ name: DatasetID, for user: UserID) async throws {
        let old = await replica.state.datasets[name]
        guard old == nil || old?.removed != nil else { return }
        let new = Dataset(name: name, owner: user, created: service.now(), sites: old?.sites)
        do { try await propose(.createDataset(new, first: nil)) } catch {
            // Two uploads may begin at once.
            guard let dataset = await replica.state.datasets[name], dataset.removed == nil else { throw error }
        }
    }

    /// Returns the nodes that can serve a transfer, preferring the agent that the user has contacted and its site.
    ///
    /// Throws if that agent is outside the dataset's allowed sites, because the transfer passes through it.
    private func ranked(_ nodes: [NodeID], within sites: [SiteID]?, in state: ClusterState) throws -> [NodeID] {
        let contactedNode = AuditedOperation.currentRequest?.origin.agent ?? service.node
        let allowedNodes = state.members.filter { $0.state == .active && $0.isInAllowedSites(sites) }
        if let sites, state.node(contactedNode)?.isInAllowedSites(sites) != true {
            let names = sites.map(\.rawValue).joined(separator: ", ")
            let example = allowedNodes.first.map { ", such as node \($0.node) with --agent \($0.address)" } ?? ""
            throw RPCFailure(
                .forbidden,
                "the dataset must not leave its sites (\(names)), and node \(contactedNode) is outside them; ask an agent "
                    + "there\(example)"
            )
        }
        let wanted = Set(nodes)
        let site = state.node(contactedNode)?.site
        return allowedNodes.filter { wanted.contains($0.node) }.preferring { $0.site == site }.map(\.node)
            .preferring { $0 == contactedNode }
    }

    /// Sends the order to up to four nodes in turn, and returns the first that succeeds.
    private func sendToFirstAvailable(of nodes: [NodeID], _ order: WireDatasetOrder) async throws -> NodeID {
        var reason = "no eligible node is active; see `godwit dataset show \(order.name)`"
        for node in nodes.prefix(4) {
            do {
                _ = try await send(order, to: node)
                return node
            } catch let failure as RPCFailure { reason = failure.message }
        }
        throw RPCFailure(.conflict, "no node can serve dataset '\(order.name)': \(reason)")
    }

    private func send(_ order: WireDatasetOrder, to node: NodeID) async throws -> WireDatasetTransferReply {
        if node == service.node { return try await service.perform(order) }
        return try await service.link.call(.datasetOrder, order, on: node)
    }

    /// Looks up the node that a client names, and refuses a user-owned node.
    private func member(_ name: String) async throws -> NodeID {
        let state = await replica.state
        guard let record = state.node(NodeID(rawValue: name)), record.owner == nil else {
            throw RPCFailure.noNode(String(name.prefix(63)), state)
        }
        return record.node
    }

    private func propose(_ command: DatasetCommand) async throws {
        if let refusal = try await replica.propose(.dataset(command)).refusal { throw refusal }
    }

    // MARK: Sources

    func scan(_ request: WireDatasetScanRequest, _ replies: Replies<WireDatasetScanReply>) async throws {
        let user = replies.call.requester
        _ = try await replica.state.dataset(DatasetID(rawValue: request.name), for: user, to: .write, at: service.now())
        var order = WireDatasetOrder.with {
            $0.name = request.name
            $0.user = user.rawValue
            $0.source = request.source
        }
        order.isConfined = replies.call.peer.right != .admin
        order.allowWithdrawn = request.allowWithdrawn
        order.key = try await key(DatasetContent.Origin(request.source), of: user)
        let node = try await member(request.node)
        if node == service.node { return try await service.scan(order, replies) }
        try await service.link.stream(.datasetScanOrder, order, from: node) { try await replies.send($0) }
    }

    /// Gives the access key of a version's S3 bucket to a node that runs a job that reads the version.
    func bucketCredentials(_ request: WireDatasetReadRequest, _ call: RPCCall) async throws -> WireDatasetPiece {
        let caller = try call.request.callingNode()
        let state = await replica.state
        guard let version = state.datasets[request.id], state.job(request.job, reads: version, on: caller) else {
            throw RPCFailure(.forbidden, "node \(caller) runs no job that reads this dataset")
        }
        let key = try await key(version.content.origin, of: version.creator)
        return .with { $0.data = key }
    }

    private func key(_ origin: DatasetContent.Origin, of user: UserID) async throws -> Data {
        guard case .storage(_, let login) = origin else { return Data() }
        return Data(try await service.secrets.secret(login, of: user))
    }

    // MARK: New versions

    func commit(_ request: WireDatasetCommitRequest, _ call: RPCCall) async throws -> WireDatasetTransferReply {
        let name = DatasetID(rawValue: request.name)
        let user = call.requester
        let before = try await replica.state.dataset(name, for: user, to: .write, at: service.now())
        var new = try await draft(request, of: user, origin: DatasetContent.Origin(request.source), base: nil)
        if new.content.origin != .stored, call.peer.right != .admin { new.content.isConfined = true }
        try await propose(.addDatasetVersion(new, name: name, by: user, time: service.now()))
        let version = await replica.state.datasets[name]?.versions.last { $0.content == new.content && $0.isUsable }
        var reply = WireDatasetTransferReply(name, version)
        reply.unchanged = reply.version <= before.lastNumber
        return reply
    }

    func withdraw(_ request: WireDatasetCommitRequest, _ call: RPCCall) async throws -> WireDatasetReply {
        let name = DatasetID(rawValue: request.name)
        let user = call.requester
        let state = await replica.state
        let dataset = try state.managedDataset(
            name,
            by: user,
            isAdministrator: call.peer.right == .admin,
            at: service.now()
        )
        var successor: NewDatasetVersion?
        if !request.manifest.isEmpty {
            let base = try dataset.usableVersion(Int(request.base))
            successor = try await draft(request, of: user, origin: base.content.origin, base: base.id.number)
            successor?.content.isConfined = base.content.isConfined
        }
        let change = DatasetChange.withdraw(
            versions: Set(request.withdrawn).sorted().map { Int($0) },
            successor: successor,
            search: WithdrawalSearch(
                lastNumber: Int(request.lastVersion),
                fingerprints: request.fingerprints.compactMap(FileSearch.fingerprint)
            )
        )
        return try await DatasetCatalog(replica: replica, now: service.now)
            .manage(change, name: name, call: call, isDryRun: request.dryRun)
    }

    /// Asks a node to describe the uncommitted version that the user has prepared there.
    private func draft(
        _ request: WireDatasetCommitRequest,
        of user: UserID,
        origin: DatasetContent.Origin,
        base: Int?
    ) async throws -> NewDatasetVersion {
        guard JobFiles.isDigest(request.manifest) else {
            throw RPCFailure(.invalid, "name the manifest by its SHA-256")
        }
        var order = WireDatasetOrder.with {
            $0.name = request.name
            $0.user = user.rawValue
            $0.manifest = request.manifest
        }
        order.source = origin.wire ?? WireDatasetSource()
        order.base = UInt32(base ?? 0)
        let node = try await member(request.node)
        let reply = try await send(order, to: node)
        guard JobFiles.isDigest(reply.manifest) else { throw RPCFailure(.conflict, "node \(node) named no manifest") }
        let content = DatasetContent(
            manifest: reply.manifest,
            size: .bytes(Int64(clamping: reply.sizeBytes)),
            fileCount: Int(clamping: reply.fileCount),
            origin: origin
        )
        var new = NewDatasetVersion(content, holder: node, base: base)
        if !reply.imageDigest.isEmpty { new.image = ImageFacts(digest: reply.imageDigest) }
        return new
    }
}

extension Array {
    /// The same elements, with those that pass a test first.
    func preferring(_ isPreferred: (Element) -> Bool) -> [Element] { filter(isPreferred) + filter { !isPreferred($0) } }
}
