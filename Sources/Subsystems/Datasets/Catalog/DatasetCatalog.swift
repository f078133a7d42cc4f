import ClusterState
import ControlMessages
import JobModel
import Methods
import Peers
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Answers the requests about datasets that touch no files.
struct DatasetCatalog: Sendable {
    let replica: Replica
    let now: @Sendable () -> Timestamp

    var routes: [Route] {
        [
            Route(.datasetList, list), Route(.datasetShow, show), Route(.datasetGrant, grant),
            Route(.datasetRevoke, revoke), Route(.datasetRelease, release), Route(.datasetWithdraw, withdraw),
            Route(.datasetRemove, remove), Route(.datasetCopy, copy),
        ]
    }

    private func list(_ request: WireDatasetListRequest, _ call: RPCCall) async throws -> WireDatasetListReply {
        let view = CatalogView(state: await replica.state, viewer: call.viewer, time: now())
        var reply = WireDatasetListReply()
        var budget = ReplyBudget(byteCount: 900 << 10)
        if let user = view.viewer.user { reply.notices = view.state.datasets.notices(for: user, at: view.time) }
        for dataset in view.state.datasets.all where dataset.removed == nil && view.maySee(dataset.name) {
            if dataset.name.isPersonal {
                // Pruning leaves the records of old projects for their lineage.
                guard dataset.versions.isEmpty || dataset.versions.contains(where: { $0.removed == nil }) else {
                    continue
                }
                if !request.personal { reply.personalCount += 1 }
            }
            guard dataset.name.isPersonal == request.personal else { continue }
            let row = view.summary(dataset)
            guard budget.take(row) else {
                reply.notices.append("The list is too long, and ends before '\(dataset.name)'.")
                break
            }
            reply.datasets.append(row)
        }
        return reply
    }

    private func show(_ request: WireDatasetShowRequest, _ call: RPCCall) async throws -> WireDatasetReply {
        let reference = try DatasetReference(inRequest: request.name)
        let view = CatalogView(state: await replica.state, viewer: call.viewer, time: now())
        let dataset = try view.dataset(reference.name)
        var reply = WireDatasetReply()
        reply.dataset = view.details(dataset)
        if let number = reference.number { reply.dataset.versions = [view.wire(try dataset.existingVersion(number))] }
        return reply
    }

    private func grant(_ request: WireDatasetGrantRequest, _ call: RPCCall) async throws -> WireDatasetReply {
        let seconds = request.untilUnixSeconds
        // A timestamp counts nanoseconds in 64 bits, which overflow in the year 2262.
        guard (0..<9e9).contains(seconds) else {
            throw RPCFailure(.invalid, "a grant must end between now and the year 2255")
        }
        let grant = DatasetGrant(
            request.write ? .write : .read,
            to: try Self.grantee(user: request.user, account: request.account),
            until: seconds > 0 ? Timestamp(seconds: seconds) : nil
        )
        let name = try Self.grantedName(request.name)
        let state = await replica.state
        if case .user(let user) = grant.grantee,
            state.datasets[name]?.grants.contains(where: { $0.grantee == grant.grantee }) != true
        {
            // Only those who may grant learn whether the user exists.
            _ = try await manage(.grant(grant), name: name, call: call, isDryRun: true)
            try Grantees(in: state, for: UserID(rawValue: call.peer.commonName), at: now())
                .require(users: [user], in: "the grant")
        }
        return try await manage(.grant(grant), name: name, call: call)
    }

    private func revoke(_ request: WireDatasetRevokeRequest, _ call: RPCCall) async throws -> WireDatasetReply {
        let grantee = try Self.grantee(user: request.user, account: request.account)
        return try await manage(.revoke(grantee), name: Self.grantedName(request.name), call: call)
    }

    private func release(_ request: WireDatasetReleaseRequest, _ call: RPCCall) async throws -> WireDatasetReply {
        let reference = try DatasetReference(inRequest: request.name)
        guard let number = reference.number else {
            throw RPCFailure(.invalid, "name the version that you have checked, such as \(reference)@1")
        }
        return try await manage(.release(version: number), name: reference.name, call: call)
    }

    private func copy(_ request: WireDatasetCopyRequest, _ call: RPCCall) async throws -> WireDatasetReply {
        let reference = try DatasetReference(inRequest: request.name)
        guard isDNSLabel(request.site) else { throw RPCFailure(.invalid, "name a site, as in `godwit site list`") }
        let site = SiteID(rawValue: request.site)
        let change: DatasetChange =
            request.remove
            ? .removeCopy(version: reference.number, site: site) : .copy(version: reference.number, site: site)
        return try await manage(change, name: reference.name, call: call)
    }

    private func withdraw(_ request: WireDatasetWithdrawRequest, _ call: RPCCall) async throws -> WireDatasetReply {
        let reference = try DatasetReference(inRequest: request.name)
        guard request.allVersions == (reference.number == nil) else {
            throw RPCFailure(.invalid, "name either a version, such as \(reference.name)@1, or --all-versions")
        }
        let change = DatasetChange.withdraw(versions: reference.number.map { [$0] }, successor: nil)
        return try await manage(change, name: reference.name, call: call, isDryRun: request.dryRun)
    }

    private func remove(_ request: WireDatasetRemoveRequest, _ call: RPCCall) async throws -> WireDatasetReply {
        let reference = try DatasetReference(inRequest: request.name)
        let change = DatasetChange.remove(version: reference.number)
        let count = try await manage(change, name: reference.name, call: call, isDryRun: true).stoppedJobs
        guard request.force || count == 0 else {
            let jobs = count == 1 ? "one job" : "\(count) jobs"
            throw RPCFailure(.conflict, "removing \(reference) would stop \(jobs); wait, or give --force")
        }
        return try await manage(change, name: reference.name, call: call)
    }

    /// Applies a change by an owner or administrator, and reports the affected versions and jobs.
    func manage(
        _ change: DatasetChange,
        name: DatasetID,
        call: RPCCall,
        isDryRun: Bool = false
    ) async throws -> WireDatasetReply {
        let user = UserID(rawValue: call.peer.commonName)
        let time = now()
        let command = Command.dataset(
            .manageDataset(change, name: name, by: user, isAdministrator: call.peer.right == .admin, time: time)
        )
        let before = await replica.state
        var after = before
        let outcome: Outcome
        if isDryRun {
            outcome = after.apply(command)
        } else {
            outcome = try await replica.propose(command)
            after = await replica.state
        }
        if let refusal = outcome.refusal { throw refusal }
        let view = CatalogView(state: after, viewer: call.viewer, time: time)
        var reply = WireDatasetReply()
        if let dataset = try? view.dataset(name) { reply.dataset = view.details(dataset) }
        let affected = Self.affected(by: change, of: name, at: time, in: after.datasets)
        reply.affected = view.bounded(affected)
        reply.affectedCount = UInt32(affected.count)
        for id in outcome.acceptance?.changed ?? [] where before.job(id)?.datasets?.denial == nil {
            if let job = try await self.job(id, in: after), job.datasets?.denial != nil, job.countsAsJob {
                reply.stoppedJobs += 1
            }
        }
        return reply
    }

    /// Finds a job in the state or in the archive, where a task moves as soon as it ends.
    private func job(_ id: JobID, in state: ClusterState) async throws -> JobRecord? {
        if let job = state.job(id) { job } else { try await replica.job(id) }
    }

    private static func affected(
        by change: DatasetChange,
        of name: DatasetID,
        at time: Timestamp,
        in table: DatasetTable
    ) -> [DatasetVersion] {
        switch change {
        case .release(let number): table[DatasetVersionID(name, number)].map { [$0] } ?? []
        case .withdraw:
            table.descendants(of: table[name]?.versions.map(\.id) ?? []).filter { $0.withdrawal?.time == time }
        case .copy(let number, _): (try? table[name]?.usableVersion(number)).map { [$0] } ?? []
        case .grant, .revoke, .remove, .removeCopy: []
        }
    }

    private static func grantedName(_ text: String) throws -> DatasetID {
        let reference = try DatasetReference(inRequest: text)
        guard reference.number == nil else {
            throw RPCFailure(.invalid, "a grant covers all versions; write \(reference.name) alone")
        }
        return reference.name
    }

    private static func grantee(user: String, account: String) throws -> DatasetGrant.Grantee {
        guard user.isEmpty != account.isEmpty, isDNSLabel(user) || isSchedulingName(account) else {
            throw RPCFailure(.invalid, "name either a user or an account, as `godwit account list` shows them")
        }
        return user.isEmpty ? .account(name: AccountID(rawValue: account)) : .user(name: UserID(rawValue: user))
    }
}
