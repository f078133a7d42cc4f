import JobFile
import Cluster
import JobModel
import ClusterState
import ControlMessages
import Peers
import Raft
import Replication
import SwiftProtobuf
import SubsystemCore
import TLS
import Transport

/// Answers `godwit access`.
struct AccessService: Sendable {
    let node: NodeID
    let replica: Replica
    let now: @Sendable () -> Timestamp
    var leader: Leadership?

    func show() async -> WireAccessReply {
        let state = await replica.state
        let policy = state.access
        let viewer = state.visibility(for: .present)
        // With privacy, hide the rules for other users, because they reveal something about those users' work.
        func isShown(_ user: UserID?) -> Bool { !viewer.isRestricted || user == nil || user == viewer.user }
        var reply = WireAccessReply()
        reply.closedGates = SecuritySetting.allCases.filter(policy.isEnforced).map(\.name)
        reply.openGates = SecuritySetting.allCases.filter { !policy.isEnforced($0) }.map(\.name)
        reply.paths = policy.paths.filter { isShown($0.user) }.map { allowed in
            .with {
                $0.path = allowed.path
                $0.isWritable = allowed.isWritable
                $0.user = allowed.user?.rawValue ?? ""
            }
        }
        reply.accounts = policy.accounts.filter { isShown(UserID(rawValue: $0.key)) }.sorted { $0.key < $1.key }.map {
            user,
            account in
            .with {
                $0.user = user
                $0.uid = account.uid
                $0.gid = account.gid
                $0.groups = account.groups
            }
        }
        reply.addresses = policy.allowedAddresses.map { open in
            .with {
                $0.network = "\(open.network)"
                $0.port = UInt32(open.port)
                $0.node = open.node?.rawValue ?? ""
            }
        }
        reply.defaultImage = policy.scripts?.image ?? ""
        reply.runsOnNodes = policy.scripts?.runsOnNodes ?? false
        // Clients of release 0.6.0 ask for a restore only if this is set.
        reply.restoresScripts = state.hasNewestFormat
        reply.claims = policy.routeClaims.filter { isShown($0.user) }.map { claim in
            .with { wire in
                wire.user = claim.user?.rawValue ?? ""
                switch claim.target {
                case .hosts(let pattern): wire.hosts = pattern
                case .ports(let first, let last):
                    wire.firstPort = UInt32(first)
                    wire.lastPort = UInt32(last)
                }
            }
        }
        reply.imageRules = policy.imageRules.map { rule in
            .with {
                $0.scope = rule.scope
                $0.key = rule.key ?? ""
                $0.signatures = rule.signatures ?? ""
                $0.refuse = rule.refusedSeverity?.rawValue ?? ""
            }
        }
        reply.advisories = policy.advisories?.rawValue ?? ""
        reply.owners = policy.ownerRules.filter { isShown($0.user) }.map { rule in
            .with {
                $0.user = rule.user?.rawValue ?? ""
                $0.account = rule.account?.rawValue ?? ""
                $0.nodeLimit = UInt32(clamping: rule.nodeLimit)
            }
        }
        if viewer.isPrivate { reply.requestsPerSecond = UInt32(clamping: policy.requestRate) }
        reply.allowedVoters = policy.voters.map(\.rawValue)
        let unconfined = state.jobs(in: .live).filter { $0.account == nil && !$0.specification.pathsOnNode.isEmpty }
        reply.unconfinedJobs = unconfined.filter(viewer.includes).prefix(1000).map(\.specification.name)
        return reply
    }

    func setSecuritySettings(_ request: WireAccessGatesRequest, _ call: RPCCall) async throws -> WireAccessReply {
        let names = SecuritySetting.allCases.map(\.name)
        guard request.gates.allSatisfy(names.contains), !(request.open && request.gates.isEmpty) else {
            throw RPCFailure(.invalid, "name a security setting: \(names.joined(separator: " or "))")
        }
        // An empty list means all settings.
        let settings = SecuritySetting.allCases.filter { request.gates.isEmpty || request.gates.contains($0.name) }
        return try await change(call) { .setGates(settings, closed: !request.open, by: $0, time: $1) }
    }

    func setPath(_ request: WireAccessPathRequest, _ call: RPCCall) async throws -> WireAccessReply {
        let user = request.path.user.isEmpty ? nil : try Self.user(request.path.user)
        let allowed = AllowedPath(request.path.path, isWritable: request.path.isWritable, user: user)
        return try await change(call) {
            request.remove
                ? .withdrawPath(allowed.path, user: user, by: $0, time: $1) : .allowPath(allowed, by: $0, time: $1)
        }
    }

    func setAccount(_ request: WireAccessAccountRequest, _ call: RPCCall) async throws -> WireAccessReply {
        let requested = request.account
        let user = try Self.user(request.account.user)
        let account = request.remove ? nil : UnixUser(uid: requested.uid, gid: requested.gid, groups: requested.groups)
        guard account?.isRoot != true || request.allowRoot else {
            throw RPCFailure(
                .invalid,
                "with UID or GID 0, jobs of \(user) can use root's files in all allowed paths; confirm with --allow-root"
            )
        }
        return try await change(call) { .setAccount(account, user: user, by: $0, time: $1) }
    }

    func setAddress(_ request: WireAccessAddressRequest, _ call: RPCCall) async throws -> WireAccessReply {
        let requested = request.address
        let state = await replica.state
        guard let network = IPv4Prefix(requested.network) ?? IPv4Prefix(requested.network + "/32"),
            let port = UInt16(exactly: requested.port), port > 0
        else { throw RPCFailure(.invalid, "write an IPv4 address or network and a port, such as 10.1.0.0/16:5432") }
        let from = requested.node.isEmpty ? nil : NodeID(rawValue: requested.node)
        if let from, !request.remove, from != node, state.node(from) == nil {
            throw RPCFailure.noNode(requested.node, state)
        }
        let address = AllowedAddress(network, port: port, node: from)
        return try await change(call) { .setAddress(address, isOpen: !request.remove, by: $0, time: $1) }
    }

    func setClaim(_ request: WireAccessClaimRequest, _ call: RPCCall) async throws -> WireAccessReply {
        let requested = request.claim
        let claim = RouteClaim(
            requested.hosts.isEmpty
                ? .ports(first: Int(requested.firstPort), last: Int(requested.lastPort)) : .hosts(requested.hosts),
            user: requested.user.isEmpty ? nil : try Self.user(requested.user)
        )
        return try await change(call) { .setClaim(claim, isAllowed: !request.remove, by: $0, time: $1) }
    }

    func setImageRule(_ request: WireAccessImageRequest, _ call: RPCCall) async throws -> WireAccessReply {
        if request.hasAdvisories { return try await setAdvisories(request.advisories, call) }
        let requested = request.rule
        var rule = ImageRule(
            requested.scope,
            key: requested.key.isEmpty ? nil : requested.key,
            signatures: requested.signatures.isEmpty ? nil : requested.signatures
        )
        if request.remove {
            return try await change(call) { .removeImageRule(scope: requested.scope, by: $0, time: $1) }
        }
        if !requested.refuse.isEmpty {
            rule.refusedSeverity = ImageScan.Severity(rawValue: requested.refuse)
            guard rule.refusedSeverity != nil else {
                throw RPCFailure(.invalid, "a severity is critical, high, medium, low or unrated")
            }
            guard await replica.state.access.advisories != nil else {
                throw RPCFailure(.conflict, "no image is scanned yet; run `godwit access images advisories` first")
            }
        }
        if let name = rule.dataset { try await requireDataset(name) }
        return try await change(call) { [rule] in .setImageRule(rule, by: $0, time: $1) }
    }

    private func setAdvisories(_ text: String, _ call: RPCCall) async throws -> WireAccessReply {
        let name = text.isEmpty ? nil : DatasetID(rawValue: text)
        if let name { try await requireDataset(name) }
        return try await change(call) { .setAdvisories(name, by: $0, time: $1) }
    }

    /// Refuses to trust a name that any user could still take.
    private func requireDataset(_ name: DatasetID) async throws {
        if let dataset = await replica.state.datasets[name], dataset.removed == nil { return }
        throw RPCFailure(
            .notFound,
            "there is no dataset '\(name.rawValue.prefix(130))'; create it first, so that its owner is known"
        )
    }

    func setOwner(_ request: WireAccessOwnerRequest, _ call: RPCCall) async throws -> WireAccessReply {
        var rule = OwnerRule(user: request.rule.user.isEmpty ? nil : try Self.user(request.rule.user))
        if !request.rule.account.isEmpty { rule.account = AccountID(rawValue: request.rule.account) }
        if request.rule.nodeLimit > 0 { rule.nodeLimit = Int(request.rule.nodeLimit) }
        if let account = rule.account, await replica.state.shares.account(account) == nil {
            throw RPCFailure(.notFound, "there is no such account; `godwit account list` shows them")
        }
        return try await change(call) { .setOwnerRule(rule, isAllowed: !request.remove, by: $0, time: $1) }
    }

    func setRate(_ request: WireAccessRateRequest, _ call: RPCCall) async throws -> WireAccessReply {
        try await change(call) { .setRequestRate(perSecond: Int(request.requestsPerSecond), by: $0, time: $1) }
    }

    func setScripts(_ request: WireAccessScriptsRequest, _ call: RPCCall) async throws -> WireAccessReply {
        var rules = await replica.state.access.scripts ?? ScriptRules()
        if request.hasImage { rules.image = request.image.isEmpty ? nil : request.image }
        if request.hasRunsOnNodes { rules.runsOnNodes = request.runsOnNodes }
        if let image = rules.image, !JobSpecification.ImageSource.isAbsolute(image) {
            throw RPCFailure(
                .invalid,
                "write the name of an image, such as debian:12, or an absolute path on the nodes"
            )
        }
        return try await change(call) { .setScripts(rules, by: $0, time: $1) }
    }

    func setVoters(_ request: WireAccessVotersRequest, _ call: RPCCall) async throws -> WireAccessReply {
        guard request.anyNode == request.nodes.isEmpty else {
            throw RPCFailure(.invalid, "name the nodes that may vote, or say --any")
        }
        let nodes = Set(request.nodes).sorted().map { NodeID(rawValue: $0) }
        let (state, group) = await (replica.state, replica.status)
        if let unknown = nodes.first(where: { $0 != node && state.node($0)?.state ?? .left == .left }) {
            throw RPCFailure.noNode(unknown.rawValue, state)
        }
        var renewingNodes: Set<NodeID> = []
        for name in nodes where await leader?.isRenewingLease(name) == true { renewingNodes.insert(name) }
        guard
            request.anyNode
                || nodes.contains(where: { canVote($0, state, group, hasLease: renewingNodes.contains($0)) })
        else {
            throw RPCFailure(
                .conflict,
                "no voter would be left: name at least one node that answers and does not have `cluster.voter: never`; "
                    + "`godwit cluster voters` shows who answers"
            )
        }
        return try await change(call) { .allowVoters(nodes, by: $0, time: $1) }
    }

    private func canVote(_ name: NodeID, _ state: ClusterState, _ group: ReplicaStatus, hasLease: Bool) -> Bool {
        if name == node { return true }
        guard let record = state.node(name), record.state == .active, record.mayHoldLog else { return false }
        // A worker is not a Raft peer.
        guard let peer = group.peers.first(where: { $0.id.rawValue == record.member }) else { return hasLease }
        return peer.lastContact.duration(to: replica.clock()) < .seconds(2)
    }

    private func change(
        _ call: RPCCall,
        _ command: (UserID, Timestamp) -> AccessCommand
    ) async throws -> WireAccessReply {
        guard case .user(_, let user, _) = call.peer else {
            throw RPCFailure(.forbidden, "this needs a user certificate with the admin role; ask an administrator")
        }
        if let refusal = try await replica.propose(.access(command(user, now()))).refusal { throw refusal }
        return await show()
    }

    private static func user(_ name: String) throws -> UserID {
        guard isDNSLabel(name) else {
            throw RPCFailure(.invalid, "that is not a user name; write it as it was given to `godwit ca issue --user`")
        }
        return UserID(rawValue: name)
    }
}
