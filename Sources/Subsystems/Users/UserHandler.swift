import ClusterModel
import ClusterState
import ControlMessages
import JobModel
import Methods
import Peers
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Answers `godwit user list`, `show`, `disable`, `enable`, `transfer` and `remove`.
struct UserHandler: Sendable {
    /// The most jobs that a reply lists; the user's other resources are all listed.
    private static let jobLimit = 200
    /// How long a removal waits for the user's containers to stop.
    private static let stopTimeout = Duration.seconds(20)

    let store: UserStore

    var routes: [Route] {
        [Route(.userList, list), Route(.userShow, show), Route(.userDisable, disable), Route(.userTransfer, transfer)]
    }

    func list(_ request: WireUserListRequest, _ call: RPCCall) async throws -> WireUserListReply {
        let state = await store.replica.state
        let keys = Dictionary(grouping: state.users.keys(at: store.now()), by: \.user)
        var accounts: [UserID: [String]] = [:]
        for account in state.shares.accounts {
            for user in Self.users(of: account) { accounts[user, default: []].append(account.name.rawValue) }
        }
        var known = Set(state.users.records.values.map(\.name)).union(keys.keys).union(Self.activeUsers(in: state))
        var invited = Set<UserID>()
        for invitation in state.invitations.all {
            guard case .user(let name, _) = invitation.grant else { continue }
            if !invitation.uses.isEmpty { known.insert(name) }
            if state.condition(of: invitation, at: store.now()) == .open { invited.insert(name) }
        }
        let roles = state.knownRoles(at: store.now())
        var reply = WireUserListReply()
        for name in known.union(invited).sorted() {
            var user = wire(name, accounts: accounts[name] ?? [], keyCount: keys[name]?.count ?? 0, state)
            if !known.contains(name) { user.state = "invited" }
            user.role = roles[name]?.rawValue ?? ""
            if name.rawValue == call.peer.commonName, call.peer.right == .admin { user.role = UserRole.admin.rawValue }
            reply.users.append(user)
        }
        return reply
    }

    /// The users who own something or are in the recent audit log; one with only a certificate has no other record.
    private static func activeUsers(in state: ClusterState) -> Set<UserID> {
        var names = Set<UserID>()
        for entry in state.audit where entry.origin != nil { names.insert(UserID(rawValue: entry.by)) }
        for dataset in state.datasets.all { names.insert(dataset.owner) }
        for volume in state.volumes.all { names.insert(volume.id.owner) }
        for secret in state.secrets.all { names.insert(secret.owner) }
        for job in state.jobs(in: .live) { names.insert(job.submitter) }
        // Nodes and the cluster itself have names with a colon.
        return names.filter { isDNSLabel($0.rawValue) }
    }

    func show(_ request: WireUserShowRequest, _ call: RPCCall) async throws -> WireUserReply {
        let name = try call.user(named: request.name)
        let state = await store.replica.state
        var reply = reply(for: name, state, call)
        // Skip this scan of all jobs for requests without a name, which the web page sends at every load.
        if !request.name.isEmpty, call.peer.right != .call { Self.list(state.resources(of: name), in: &reply) }
        if name.rawValue == call.peer.commonName {
            reply.user.role = try call.requireUser().role.rawValue
        } else if reply.tokens.isEmpty, reply.possessions.isEmpty, !state.knows(user: name, at: store.now()) {
            throw RPCFailure(.notFound, "the cluster knows no such user; `godwit user list` shows them")
        } else {
            reply.user.role = state.knownRoles(at: store.now())[name]?.rawValue ?? ""
        }
        return reply
    }

    func disable(_ request: WireUserDisableRequest, _ call: RPCCall) async throws -> WireUserReply {
        let name = UserID(rawValue: request.name)
        let caller = try call.requireUser().name
        // Refuse unknown users, so that disabling a mistyped name does not appear to succeed.
        let before = await store.replica.state
        let isKnown = before.knows(user: name, at: store.now()) || before.hasData(for: name)
        guard isKnown || name == caller || request.force else {
            throw RPCFailure(
                .notFound,
                "the cluster knows no such user; check `godwit user list`, or add --force for a certificate that was "
                    + "never used"
            )
        }
        try await store.commit(.disableUser(name, isDisabled: !request.enable, by: caller, time: store.now()))
        let state = await store.replica.state
        var reply = reply(for: name, state, call)
        if !request.enable { reply.warnings = Self.warnings(disabling: name, in: state) }
        return reply
    }

    private static func warnings(disabling user: UserID, in state: ClusterState) -> [String] {
        var warnings = state.revocationWarnings
        if let node = state.nodes.first(where: { $0.owner?.user == user && $0.state.isLive })?.node {
            warnings.append(
                "The user's own nodes, such as \(node), are locked out. Their jobs recover as from a lost node."
            )
        }
        return warnings
    }

    func transfer(_ request: WireUserTransferRequest, _ call: RPCCall) async throws -> WireUserReply {
        let name = UserID(rawValue: request.name)
        let caller = try call.requireUser().name
        let successor = request.to.isEmpty ? nil : UserID(rawValue: request.to)
        let before = await store.replica.state
        guard before.knows(user: name, at: store.now()) || before.hasData(for: name) else {
            throw RPCFailure(.notFound, "the cluster knows no such user; check `godwit user list`")
        }
        if let successor, successor != caller, !request.force, !before.knows(user: successor, at: store.now()) {
            throw RPCFailure(.notFound, "the new owner has never used this cluster; check the name, or add --force")
        }
        if request.remove, request.only.isEmpty, successor == nil || !request.deleteData {
            var removal = UserRemoval(of: name, by: caller, time: store.now())
            removal.successor = successor
            removal.deletesData = request.deleteData
            try await store.commit(.removeUser(removal))
            try await waitForJobsToEnd(of: name)
        } else if let successor, !request.remove, !request.deleteData {
            try await store.commit(
                .transferData(of: name, to: successor, only: request.only, by: caller, time: store.now())
            )
        } else {
            throw RPCFailure(.invalid, "a transfer needs a new owner; a removal transfers or deletes all of the data")
        }
        let state = await store.replica.state
        var reply = reply(for: name, state, call)
        Self.list(state.resources(of: name), in: &reply)
        return reply
    }

    /// Waits for a user's jobs to end.
    ///
    /// The wait is shorter than the request timeout, and the client repeats the removal if jobs remain.
    private func waitForJobsToEnd(of user: UserID) async throws {
        try await store.replica.wait(within: Self.stopTimeout, every: .milliseconds(500)) { state in
            state.topLevelJobs(where: { $0.submitter == user }).isEmpty
        }
    }

    private static func list(_ resources: [UserResource], in reply: inout WireUserReply) {
        let jobs = resources.filter { $0.kind == .job }
        reply.omittedJobs = UInt32(clamping: jobs.count - jobLimit)
        reply.possessions = (jobs.prefix(jobLimit) + resources.filter { $0.kind != .job }).map { resource in
            .with {
                $0.kind = resource.kind.rawValue
                $0.name = resource.name
                $0.detail = resource.detail
            }
        }
    }

    private static func users(of account: ShareAccount) -> Set<UserID> {
        Set(account.members + [UserID(rawValue: account.name.rawValue)].filter(account.hasMember))
    }

    private func reply(for name: UserID, _ state: ClusterState, _ call: RPCCall) -> WireUserReply {
        let keys = state.users.keys(at: store.now()).filter { $0.user == name }
        let accounts = state.shares.accounts.filter { Self.users(of: $0).contains(name) }.map(\.name.rawValue)
        return .with { reply in
            reply.user = wire(name, accounts: accounts, keyCount: keys.count, state)
            reply.tokens = keys.wire
            reply.cluster = call.peer.cluster.rawValue
        }
    }

    private func wire(_ name: UserID, accounts: [String], keyCount: Int, _ state: ClusterState) -> WireUser {
        let users = state.users
        let record = state.users[name]
        var wire = WireUser()
        wire.name = name.rawValue
        wire.accounts = accounts
        wire.tokenCount = UInt32(keyCount)
        wire.state = "active"
        wire.unixUser = state.access.unixUser(of: name)?.description ?? ""
        if let membership = record?.membership {
            wire.role = users.role(of: membership)?.rawValue ?? ""
            wire.state = wire.role.isEmpty ? "unmapped" : membership.isLapsed ? "lapsed" : "active"
            wire.provider = users.provider(issuer: membership.issuer)?.name ?? ""
            wire.issuer = membership.issuer
            wire.subject = membership.subject
            wire.email = membership.email
            wire.groups = membership.groups
            wire.createdUnixSeconds = membership.created.seconds
            wire.confirmedUnixSeconds = membership.confirmed.seconds
            wire.lapsesUnixSeconds = users.expiry(of: membership)?.seconds ?? 0
            wire.setup =
                switch membership.setup {
                case nil: ""
                case .pending: "pending"
                case .submitted(let job): job.rawValue
                case .refused(let why): why
                }
        }
        if record?.revoked != nil { wire.state = "revoked" }
        if record?.isDisabled == true { wire.state = "disabled" }
        if record?.isRemoved == true { wire.state = "removed" }
        return wire
    }
}
