import SubsystemCore
import JobModel
import ClusterState
import ControlMessages
import Jobs
import Methods
import Peers
import Replication
import SwiftProtobuf
import Synchronization
import Transport
import Waiting

/// Copies the logs and kept output of jobs from a machine to a voter, before the machine is stopped.
struct OutputFetch: Sendable {
    /// The time limit of one attempt, needed because the machine keeps costing money until the copy ends.
    static let timeLimit = Duration.seconds(3600)

    private let dependencies: ScalingDependencies

    init(_ dependencies: ScalingDependencies) { self.dependencies = dependencies }

    /// Collects a machine's job output, and returns the node that now has it.
    ///
    /// The output goes to this leader. If the machine's site has restricted data, it goes to the first voter that may
    /// have all of it. A failure with the code `conflict` means that the machine still has the only copy of something.
    func collectOutput(_ record: MachineRecord) async throws -> NodeID {
        let state = await dependencies.replica.state
        guard let machine = state.node(record.name), machine.owner == nil else {
            try await fetch(from: record)
            return dependencies.nodeInfo.node
        }
        let permanent = state.members.filter { $0.state == .active && $0.machineRank == nil }
        let voters = await dependencies.replica.voters(among: permanent).compactMap(state.node)
        let keepers = Self.keepers(
            among: voters.map { ($0.node, $0.site) },
            leader: (dependencies.nodeInfo.node, dependencies.nodeInfo.site),
            preferring: Self.hasRestrictedData(at: machine.site, in: state) ? machine.site : nil
        )
        var failure = RPCFailure(.unavailable, "no voter can take its output")
        for keeper in keepers {
            do {
                if keeper == dependencies.nodeInfo.node {
                    try await fetch(from: record)
                } else {
                    let request = WireOutputCollectRequest.with { $0.machine = record.name.rawValue }
                    _ = try await dependencies.link.call(.outputCollect, request, on: keeper)
                }
                return keeper
            } catch let refusal as RPCFailure where refusal.reason.code == .dataResidency { failure = refusal }
        }
        throw failure
    }

    /// One voter of each site, in the order in which to try them: that of `site`, the leader, and then the others.
    static func keepers(
        among voters: [(node: NodeID, site: SiteID)],
        leader: (node: NodeID, site: SiteID),
        preferring site: SiteID?
    ) -> [NodeID] {
        let all = [leader] + voters
        var seen: Set<SiteID> = []
        return (all.filter { $0.site == site } + all).filter { seen.insert($0.site).inserted }.map(\.node)
    }

    private static func hasRestrictedData(at site: SiteID, in state: ClusterState) -> Bool {
        state.datasets.all.contains { $0.sites?.contains(site) == true }
            || state.jobs.contains { $0.specification.allowedSites?.contains(site) == true }
    }

    func collect(_ request: WireOutputCollectRequest, _ call: RPCCall) async throws -> WireOutputCollectReply {
        try await dependencies.replica.requireVoter(call)
        guard let record = await dependencies.replica.state.machines[NodeID(rawValue: request.machine)] else {
            throw RPCFailure(.notFound, "node \(dependencies.nodeInfo.node) knows no such machine")
        }
        try await fetch(from: record)
        return WireOutputCollectReply()
    }

    func fetch(from record: MachineRecord) async throws {
        guard let output = dependencies.output else { return }
        // Skip the logs that this node has fetched before, with a margin for clock skew.
        let last = await dependencies.replica.state.machines.lastOutputCopy(of: record.name)
        let since =
            last.flatMap { $0.keeper == dependencies.nodeInfo.node ? $0.until - RequestStamp.tolerance : nil } ?? .epoch
        let request = WireOutputFetchRequest.with { $0.sinceUnixSeconds = since.seconds }
        let timeoutError = RPCFailure(.unavailable, "its output was not fetched within \(Self.timeLimit.text)")
        try await withTimeout(Self.timeLimit, throwing: timeoutError) {
            var isRestricted = false
            let leftBehindReason = try await output.keptOutputs.transferAll(
                from: record.name,
                through: dependencies.link
            ) {
                try await check($0, on: record)
                if !$0.sites.isEmpty, !$0.sites.contains(dependencies.nodeInfo.site.rawValue) {
                    isRestricted = true
                }
                return await dependencies.spaceCheck(JobID(rawValue: $0.job))
            }
            try await fetchLogs(request, from: record, into: output)
            if let leftBehindReason {
                throw RPCFailure(
                    .conflict,
                    "it has output that cannot be moved. \(leftBehindReason)",
                    reason: isRestricted ? Reason(.dataResidency) : nil
                )
            }
        }
    }

    /// Fetches a machine's logs.
    ///
    /// Logs of isolated jobs count against their owner's limit, and are truncated if the owner uses too much of the
    /// disk.
    private func fetchLogs(
        _ request: WireOutputFetchRequest,
        from record: MachineRecord,
        into output: OutputFolders
    ) async throws {
        let limited = LimitedLogs()
        try await output.receiveLogs(from: record.name) { take in
            do {
                try await dependencies.link.stream(.outputFetch, request, from: record.name) { piece in
                    let key = ContainerKey(
                        job: JobID(rawValue: piece.job),
                        incarnation: Incarnation(rawValue: piece.incarnation)
                    )
                    guard try await mayHaveOutput(record, of: key.job) else { return }
                    var check = limited.checks.withLock { $0[key.job] }
                    if check == nil { check = await dependencies.spaceCheck(key.job) }
                    limited.checks.withLock { [check] in $0[key.job] = check }
                    do { try await check?() } catch { return }
                    try take(piece)
                    if check != nil { limited.receivedKeys.withLock { _ = $0.insert(key) } }
                }
            } catch let failure as RPCFailure where failure.reason.code == .dataResidency {
                // The other logs are complete.
                limited.refusal.withLock { $0 = failure }
            }
        }
        for key in limited.receivedKeys.withLock({ $0.sorted() }) {
            if let job = try await dependencies.replica.job(key.job) {
                try await dependencies.chargeLogs(key, job.submitter)
            }
        }
        if let refusal = limited.refusal.withLock({ $0 }) { throw refusal }
    }

    private final class LimitedLogs: Sendable {
        let checks = Mutex<[JobID: @Sendable () async throws -> Void]>([:])
        let receivedKeys = Mutex<Set<ContainerKey>>([])
        let refusal = Mutex<RPCFailure?>(nil)
    }

    /// Whether a job's output is accepted from a machine.
    ///
    /// A user-owned machine must have been allowed to run the job, because its owner could forge other users' output.
    private func mayHaveOutput(_ machine: MachineRecord, of id: JobID, user: String? = nil) async throws -> Bool {
        let state = await dependencies.replica.state
        guard let owner = state.machines.settings(of: machine.name)?.owner.map(state.owner) else { return true }
        guard let job = try await dependencies.replica.job(id) else { return false }
        return owner.admits(job.specification, of: job.submitter)
            && user ?? job.submitter.rawValue == job.submitter.rawValue
    }

    private func check(_ kept: WireKeptOutput, on machine: MachineRecord) async throws {
        guard await dependencies.replica.state.machines.settings(of: machine.name)?.owner != nil else { return }
        let job = JobID(rawValue: kept.job)
        let key = ContainerKey(job: job, incarnation: Incarnation(rawValue: kept.incarnation))
        guard [KeptOutputs.id(ofResultOf: job), KeptOutputs.id(ofFilesOf: key), "\(key)"].contains(kept.id),
            try await mayHaveOutput(machine, of: job, user: kept.user)
        else { throw RPCFailure(.forbidden, "it keeps output of a job that does not belong to its owner") }
    }

    func handleFetch(_ request: WireOutputFetchRequest, _ replies: Replies<WireOutputFetchReply>) async throws {
        try await dependencies.replica.requireVoter(replies.call)
        let since = Timestamp(seconds: min(max(0, request.sinceUnixSeconds), 9e9))
        let caller = try await dependencies.replica.state.node(replies.call.request.callingNode())
        var last = (job: "", mayLeave: false)
        var hasLeftLogs = false
        try await dependencies.output?.send(since: since) { piece in
            if piece.job != last.job {
                let sites = try await dependencies.replica.job(JobID(rawValue: piece.job))?.specification.allowedSites
                last = (piece.job, sites == nil || caller?.isInAllowedSites(sites) == true)
            }
            if last.mayLeave { try await replies.send(piece) } else { hasLeftLogs = true }
        }
        // An older leader would discard the other logs too.
        guard hasLeftLogs, await dependencies.replica.state.hasNewestFormat else { return }
        throw RPCFailure(
            .conflict,
            "it has logs of jobs with restricted data, and no voter is at a site that may have them; give its site a "
                + "voter with `godwit access voters`",
            reason: Reason(.dataResidency)
        )
    }
}
