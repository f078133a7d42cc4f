import ClusterModel
import ClusterState
import ControlMessages
import Methods
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Answers `godwit user list`, `show`, `disable` and `enable`.
struct UserHandler: Sendable {
    let store: UserStore

    var routes: [Route] { [Route(.userList, list), Route(.userShow, show), Route(.userDisable, disable)] }

    func list(_ request: WireUserListRequest, _ call: RPCCall) async throws -> WireUserListReply {
        let state = await store.replica.state
        let keys = Dictionary(grouping: state.users.keys(at: store.now()), by: \.user)
        var accounts: [UserID: [String]] = [:]
        for account in state.shares.accounts {
            for user in Self.users(of: account) { accounts[user, default: []].append(account.name.rawValue) }
        }
        let names = Set(state.users.records.values.map(\.name)).union(keys.keys).sorted()
        return .with { reply in
            reply.users = names.map { wire($0, accounts: accounts[$0] ?? [], keyCount: keys[$0]?.count ?? 0, state) }
        }
    }

    func show(_ request: WireUserShowRequest, _ call: RPCCall) async throws -> WireUserReply {
        let (name, state) = (try call.user(named: request.name), await store.replica.state)
        var reply = reply(for: name, state, call)
        if name.rawValue == call.peer.commonName {
            reply.user.role = try call.requireUser().role.rawValue
        } else if reply.tokens.isEmpty, !state.knows(user: name, at: store.now()) {
            throw RPCFailure(.notFound, "the cluster knows no such user; `godwit user list` shows them")
        }
        return reply
    }

    func disable(_ request: WireUserDisableRequest, _ call: RPCCall) async throws -> WireUserReply {
        let (name, caller) = (UserID(rawValue: request.name), try call.requireUser().name)
        // A mistyped name must not look like success.
        let isKnown = await store.replica.state.knows(user: name, at: store.now())
        guard isKnown || name == caller || request.force else {
            throw RPCFailure(
                .notFound,
                "the cluster knows no such user; check `godwit user list`, or add --force for a certificate that was "
                    + "never used"
            )
        }
        try await store.commit(.disableUser(name, isDisabled: !request.enable, by: caller, time: store.now()))
        return reply(for: name, await store.replica.state, call)
    }

    private static func users(of account: ShareAccount) -> Set<UserID> {
        Set(account.members + [UserID(rawValue: account.name.rawValue)])
    }

    private func reply(for name: UserID, _ state: ClusterState, _ call: RPCCall) -> WireUserReply {
        let keys = state.users.keys(at: store.now()).filter { $0.user == name }
        let accounts = state.shares.accounts.filter { Self.users(of: $0).contains(name) }.map(\.name.rawValue)
        return .with { reply in
            reply.user = wire(name, accounts: accounts, keyCount: keys.count, state)
            (reply.tokens, reply.cluster) = (keys.wire, call.peer.cluster.rawValue)
        }
    }

    private func wire(_ name: UserID, accounts: [String], keyCount: Int, _ state: ClusterState) -> WireUser {
        let (users, record) = (state.users, state.users[name])
        var wire = WireUser()
        (wire.name, wire.accounts, wire.tokenCount) = (name.rawValue, accounts, UInt32(keyCount))
        (wire.state, wire.unixUser) = ("active", state.access.account(of: name)?.description ?? "")
        if let membership = record?.membership {
            wire.role = users.role(of: membership)?.rawValue ?? ""
            wire.state = wire.role.isEmpty ? "unmapped" : membership.isLapsed ? "lapsed" : "active"
            wire.provider = users.provider(issuer: membership.issuer)?.name ?? ""
            (wire.issuer, wire.subject) = (membership.issuer, membership.subject)
            (wire.email, wire.groups) = (membership.email, membership.groups)
            wire.createdUnixSeconds = membership.created.seconds
            wire.confirmedUnixSeconds = membership.confirmed.seconds
            wire.lapsesUnixSeconds = users.lapse(of: membership)?.seconds ?? 0
            wire.setup =
                switch membership.setup {
                case nil: ""
                case .pending: "pending"
                case .submitted(let job): job.rawValue
                case .refused(let why): why
                }
        }
        if record?.isDisabled == true { wire.state = "disabled" }
        return wire
    }
}
