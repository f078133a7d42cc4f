import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
import Logging
import Methods
import Peers
import Raft
import Replication
import ServiceLifecycle
import Storage
import SubsystemCore
import SwiftProtobuf
import Transport

/// Exchanges missing audit, usage and provenance records with other agents, and deletes expired ones.
///
/// Records are fetched only from Raft voters, because a worker node could forge them.
actor RecordService: Service {
    private let replica: Replica
    private let link: any PeerLink
    private let logger: Logger
    private let now: @Sendable () -> Timestamp
    /// The log index up to which no records are missing.
    private var completeThroughIndex: UInt64 = 0
    /// The number of consecutive passes in which no voter had the missing records.
    ///
    /// Several passes are made before giving up, because a voter may still be fetching them.
    private var unsuccessfulPasses = 0
    /// The day before which all records have been deleted.
    private var expiredDay: Int64?

    private static let unsuccessfulPassLimit = 30

    init(replica: Replica, link: any PeerLink, logger: Logger, now: @escaping @Sendable () -> Timestamp) {
        self.replica = replica
        self.link = link
        self.logger = logger
        self.now = now
    }

    func run() async throws {
        await repeatUntilShutdown(every: .seconds(2), unless: replica.idleBackoff) {
            await self.runPass()
            return .cluster
        }
    }

    func handleFetch(_ request: WireRecordFetchRequest, _ call: RPCCall) async throws -> WireRecordFetchReply {
        try await replica.requireFullReplica(call.request)
        guard let series = RecordSeries(rawValue: request.series), request.first < request.beyond else {
            throw RPCFailure(.invalid, "name the series audit, usage or provenance, and a range of numbers")
        }
        let page = try await replica.recordStore().page(of: series, in: request.first..<request.beyond)
        return try .with { $0.page = Data(try page?.packed() ?? []) }
    }

    private func runPass() async {
        guard await !replica.isView else {
            completeThroughIndex = 0
            return
        }
        do {
            try await expire()
            try await fillGaps()
        } catch {
            logger.debug("records.upkeep.failed", metadata: ["error": "\(error)"])
        }
    }

    private func expire() async throws {
        let oldest = now() - (await replica.state.access.effectiveRetention(at: now()))
        guard oldest.day != expiredDay else { return }
        try await replica.recordStore().expire(before: oldest)
        expiredDay = oldest.day
    }

    private func fillGaps() async throws {
        let skipped = await replica.recordsSkippedThrough
        guard skipped != completeThroughIndex else { return }
        let state = await replica.state
        let group = await replica.status
        let voters = group.membership.voters
        let otherVoters = voters.filter { $0 != group.member }.compactMap { state.node(withMember: $0.rawValue)?.node }
        var unavailableRecords = RecordPage()
        var failure: (any Error)?
        for series in RecordSeries.allCases {
            for gap in try await replica.recordGaps(in: series).ranges {
                do {
                    for range in try await fill(gap, of: series, from: otherVoters).ranges {
                        unavailableRecords.cover(range, of: series)
                    }
                } catch { failure = error }
            }
        }
        if let failure { throw failure }
        if unavailableRecords != RecordPage() {
            unsuccessfulPasses += 1
            guard voters == [group.member] || unsuccessfulPasses >= Self.unsuccessfulPassLimit else { return }
            // Expected once after an upgrade from a release that kept no records.
            logger.notice("records.unavailable", metadata: ["reason": "no voter has some older records"])
            try await replica.recordStore().write(unavailableRecords)
        }
        completeThroughIndex = skipped
        unsuccessfulPasses = 0
        expiredDay = nil
    }

    /// Fetches a gap from the voters, and returns the record numbers that none of them has.
    ///
    /// Throws if records are still missing and a voter did not answer.
    private func fill(
        _ gap: Range<UInt64>,
        of series: RecordSeries,
        from voters: [NodeID]
    ) async throws -> RangeSet<UInt64> {
        var missingNumbers = RangeSet(gap)
        var failure: (any Error)?
        for voter in voters.shuffled() {
            do {
                for range in missingNumbers.ranges {
                    var next = range.lowerBound
                    while next < range.upperBound,
                        let page = try await fetch(next..<range.upperBound, of: series, from: voter)
                    {
                        let numbers = page.numbers(of: series)
                        guard let beyond = numbers.ranges.last?.upperBound, beyond > next else { break }
                        try await replica.recordStore().write(page)
                        missingNumbers.subtract(numbers)
                        next = beyond
                        unsuccessfulPasses = 0
                    }
                }
            } catch { failure = error }
        }
        if let failure, !missingNumbers.isEmpty { throw failure }
        return missingNumbers
    }

    private func fetch(_ range: Range<UInt64>, of series: RecordSeries, from voter: NodeID) async throws -> RecordPage?
    {
        try Task.checkCancellation()
        var request = WireRecordFetchRequest()
        request.series = series.rawValue
        request.first = range.lowerBound
        request.beyond = range.upperBound
        let reply = try await link.call(.recordFetch, request, on: voter)
        return reply.page.isEmpty ? nil : try RecordPage(packed: Array(reply.page))
    }
}
