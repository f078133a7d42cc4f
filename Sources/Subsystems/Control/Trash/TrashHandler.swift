import ClusterState
import ControlMessages
import JobModel
import Methods
import Replication
import SubsystemCore
import SwiftProtobuf
import TLS
import Transport

/// Answers `godwit trash`.
struct TrashHandler: Sendable {
    let checks: AdmissionChain
    private var replica: Replica { checks.replica }

    var routes: [Route] { [Route(.trashList, list), Route(.trashRestore, restore), Route(.trashEmpty, empty)] }

    func list(_ request: WireTrashListRequest, _ call: RPCCall) async throws -> WireTrashReply {
        let state = await replica.state
        let query = try TrashQuery(request.name, kind: request.kind, user: request.user, all: request.allUsers, call)
        var reply = WireTrashReply(query.items(in: state.restorableTrash), in: state)
        reply.isUnavailable = !state.hasNewestFormat
        return reply
    }

    func restore(_ request: WireTrashRestoreRequest, _ call: RPCCall) async throws -> WireTrashReply {
        let state = await replica.state
        let query = try TrashQuery(request.name, kind: request.kind, user: request.user, all: false, call)
        let item = try query.namedItems(in: state.restorableTrash)[0]
        let newName: String? = request.newName.isEmpty ? nil : request.newName
        let command = TrashCommand.restoreFromTrash(
            item: item.number,
            name: newName,
            by: call.user,
            isAdministrator: call.peer.right == .admin,
            time: checks.now()
        )
        // The state's refusals come first, because they name what to restore before this item.
        var trial = state
        if let refusal = trial.apply(.trash(command)).refusal { throw refusal }
        for record in state.work(in: item) { try await admit(record, in: state, call) }
        _ = try await replica.commit(.trash(command))
        var reply = WireTrashReply([item], in: state)
        reply.message = item.restorationMessage(as: newName, before: state, after: await replica.state)
        return reply
    }

    func empty(_ request: WireTrashEmptyRequest, _ call: RPCCall) async throws -> WireTrashReply {
        guard request.all == request.name.isEmpty else { throw RPCFailure(.invalid, "give either a name or `all`") }
        let state = await replica.state
        let table = state.restorableTrash
        let query = try TrashQuery(request.name, kind: request.kind, user: request.user, all: request.allUsers, call)
        let items = request.all ? query.items(in: table) : try query.namedItems(in: table)
        // Each command must fit into a log entry, and must not delay others.
        for start in stride(from: 0, to: items.count, by: 2000) {
            let numbers: [Int] = items[start...].prefix(2000).map(\.number)
            _ = try await replica.commit(.trash(.emptyTrash(items: numbers, by: call.user, time: checks.now())))
        }
        return WireTrashReply(items, in: state)
    }

    /// Refuses work that its owner could not start now.
    private func admit(_ record: JobRecord, in state: ClusterState, _ call: RPCCall) async throws {
        let owner = record.submitter
        var job = try await checks.secrets.decrypted(record)
        if job.service != nil, call.peer.right != .admin,
            let refusal = state.access.refusal(of: job.service?.routes ?? [], for: owner)
        {
            throw RPCFailure(.forbidden, refusal)
        }
        job.after = []
        let admitted = try await checks.admit(job, .restart(of: owner, checksShares: true), call)
        guard let new = admitted.account, new != record.account else { return }
        throw RPCFailure(
            .forbidden,
            "'\(record.activityName)' ran as another Unix user than \(owner) has now; apply its file again, or ask an "
                + "administrator to restore it"
        )
    }
}

/// The items that a request selects, among those that its caller may see.
struct TrashQuery {
    private let name: String
    private let kind: TrashItem.Kind?
    /// Nil for the items of all users.
    private let owner: UserID?
    /// Whether an ID selects another user's item too.
    private let findsAnyID: Bool

    init(_ reference: String, kind kindName: String, user: String, all: Bool, _ call: RPCCall) throws {
        let parts: [String] = reference.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(
            String.init
        )
        let named: String = parts.count == 2 ? parts[0] : user
        if all || !named.isEmpty && named != call.user.rawValue { try call.require(.admin) }
        guard reference.isEmpty || parts.last?.isEmpty == false, !all || named.isEmpty else {
            throw RPCFailure(.invalid, "write NAME or USER/NAME, and name either one user or all")
        }
        name = parts.last ?? ""
        owner = all ? nil : named.isEmpty ? call.user : UserID(rawValue: named)
        findsAnyID = call.peer.right == .admin && named.isEmpty
        kind = TrashItem.Kind(rawValue: kindName)
        guard kind != nil || kindName.isEmpty else {
            let kinds: String = TrashItem.Kind.allCases.map(\.rawValue).joined(separator: ", ")
            throw RPCFailure(.invalid, "there is no kind \(quoted(kindName)); the kinds are \(kinds)")
        }
    }

    /// The selected items, newest first.
    func items(in table: TrashTable) -> [TrashItem] {
        let visible: [TrashItem] = table.items.reversed().filter { item in
            (kind == nil || item.kind == kind) && (owner == nil || item.owner == owner || findsAnyID && item.id == name)
        }
        if let identified = visible.first(where: { $0.id == name }) { return [identified] }
        let named = visible.filter { name.isEmpty || $0.name == name }
        // A dataset's name also finds its single versions.
        return named.isEmpty ? visible.filter { $0.name.hasPrefix(name + "@") } : named
    }

    /// The items of one kind and owner that have the name, newest first; throws unless there are some.
    func namedItems(in table: TrashTable) throws -> [TrashItem] {
        guard !name.isEmpty else { throw RPCFailure(.invalid, "name an item; `godwit trash list` shows them") }
        let found = items(in: table)
        guard let newest = found.first else {
            throw RPCFailure(
                .notFound,
                "there is no \(quoted(name)) in the trash; `godwit trash list` shows what is there"
            )
        }
        guard found.contains(where: { $0.kind != newest.kind || $0.owner != newest.owner }) else { return found }
        let choices: String = found.prefix(10).map { "\($0.id) (\($0.kind.rawValue) of \($0.owner))" }.joined(
            separator: ", "
        )
        throw RPCFailure(
            .conflict,
            "the trash has several things called \(quoted(name)); add --kind, or name one of \(choices)",
            reason: Reason(.ambiguousName)
        )
    }
}

/// Destroys the items whose time in the trash is over.
struct TrashController: LeaderController {
    let name = "trash.expiry"
    let period = Duration.seconds(60)

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        view.state.trash.hasExpired(at: view.now) ? [.propose(.trash(.expireTrash(time: view.now)))] : []
    }
}
