import AgentMessages
import SubsystemCore
import JobModel
import ClusterState
import ControlMessages
import FoundationEssentials
package import Logging
import Methods
package import Peers
import Raft
package import Replication
import ServiceLifecycle
package import Storage
import SwiftProtobuf
import Transport

/// Fills the gaps in this agent's archive of ended jobs, and serves the archive to other agents.
///
/// Archived jobs are numbered without gaps, so an agent knows which ones it lacks. It fetches them only from voters,
/// because a worker is not trusted to report other nodes' jobs.
package actor ArchiveService: Service {
    /// The wire form of an archived job and its history.
    struct TransferredJob: Codable {
        var job: ArchivedJob
        var decisions: [NumberedDecision]
    }

    private let replica: Replica
    private let store: any StateStoring
    private let link: any PeerLink
    private let logger: Logger
    /// The archive has no gap up to this number.
    private var completeThrough: UInt64 = 0
    /// The log index of the snapshot after which `completeThrough` was found.
    private var snapshotIndex: UInt64 = 0
    /// The number of consecutive rounds in which no voter had the missing jobs.
    ///
    /// Several rounds are allowed, because a voter may still be fetching them itself.
    private var failedRounds = 0

    private static let failedRoundLimit = 30
    private static let replyLimits = (jobs: 200, bytes: 900 << 10)

    package init(replica: Replica, store: any StateStoring, link: any PeerLink, logger: Logger) {
        self.replica = replica
        self.store = store
        self.link = link
        self.logger = logger
    }

    package func run() async throws {
        await repeatUntilShutdown(every: .seconds(2), unless: replica.idleBackoff) {
            guard await !self.replica.isView else { return .cluster }
            await self.fillGaps()
            return await self.replica.state.lastArchived > self.completeThrough ? nil : .jobs
        }
    }

    private func fillGaps() async {
        // A demotion erases the archive, and the next promotion installs a snapshot.
        let skipped = await replica.recordsSkippedThrough
        if exchange(&snapshotIndex, with: skipped) != skipped { completeThrough = 0 }
        let last = await replica.state.lastArchived
        guard last > completeThrough else { return }
        do {
            var hadGaps = false
            while let gap = try await replica.archiveGaps().ranges.last {
                guard try await fillPart(gap) else { return }
                failedRounds = 0
                hadGaps = true
            }
            if hadGaps { logger.notice("archive.fetched") }
            completeThrough = last
        } catch {
            logger.debug("archive.fetch.failed", metadata: ["error": "\(error)"])
        }
    }

    /// Fills a part of a gap; false if that must wait for the next round.
    private func fillPart(_ gap: Range<UInt64>) async throws -> Bool {
        let state = await replica.state
        let raftStatus = await replica.status
        let voters = raftStatus.membership.voters.filter { $0 != raftStatus.member }.compactMap {
            state.node(withMember: $0.rawValue)
        }
        let request = WireArchiveFetchRequest.with {
            $0.first = gap.lowerBound
            $0.beyond = gap.upperBound
        }
        var failure: (any Error)?
        var batch = StateBatch()
        for voter in voters.shuffled() where batch.syncedRanges.isEmpty {
            do {
                let reply = try await link.call(.archiveFetch, request, on: voter.node)
                guard gap.contains(reply.first), reply.first < reply.beyond else { continue }
                let range = reply.first..<min(reply.beyond, gap.upperBound)
                let fetchedJobs = try reply.jobs.map { try StateCoding.decode(TransferredJob.self, from: Array($0)) }
                    .filter { range.contains($0.job.number) }
                batch.archived = fetchedJobs.map(\.job)
                batch.syncedRanges = [range]
                batch.decisions = fetchedJobs.flatMap(\.decisions).filter { $0.sequence <= state.lastDecision }
            } catch { failure = error }
        }
        if batch.syncedRanges.isEmpty {
            if let failure { throw failure }
            failedRounds += 1
            guard failedRounds >= Self.failedRoundLimit else { return false }
            logger.warning("archive.lost", metadata: ["jobs": "\(gap.count)", "reason": "no voter has them"])
            batch.syncedRanges = [gap]
        }
        try await store.commit(batch)
        return true
    }

    func handleFetch(_ request: WireArchiveFetchRequest, _ call: RPCCall) async throws -> WireArchiveFetchReply {
        try await replica.requireFullReplica(call.request)
        let archive = await replica.archive()
        let requestedNumbers = RangeSet(request.first..<max(request.first, request.beyond))
        var reply = WireArchiveFetchReply()
        guard let range = try await archive.syncedNumbers().intersection(requestedNumbers).ranges.first else {
            return reply
        }
        reply.first = range.lowerBound
        reply.beyond = range.upperBound
        var remainingBytes = Self.replyLimits.bytes
        for (rank, job) in try await archive.jobs(.numbers(range), limit: Self.replyLimits.jobs + 1).enumerated() {
            let decisions = try await store.decisions(of: job.id, after: 0, limit: 500)
            let bytes = try StateCoding.encode(TransferredJob(job: job, decisions: decisions))
            remainingBytes -= bytes.count
            guard remainingBytes >= 0, rank < Self.replyLimits.jobs else {
                // A job that is too large for any reply is skipped.
                reply.beyond = job.number + (rank == 0 ? 1 : 0)
                break
            }
            reply.jobs.append(Data(bytes))
        }
        return reply
    }
}
