import ClusterModel
import ClusterState
import ControlMessages
import JobModel
import Peers
import Replication
import Storage
import SwiftProtobuf
import Transport

/// Answers `godwit usage`.
struct UsageHandler: Sendable {
    let replica: Replica
    let now: @Sendable () -> Timestamp

    /// The maximum number of rows, so that the reply fits into one RPC frame.
    private static let rowLimit = 5000

    func report(_ request: WireUsageRequest) async throws -> WireUsageReply {
        let dimensions = try Self.dimensions(request.by)
        let time = now()
        let until = try Timestamp(bound: request.untilUnixSeconds, "until") ?? time
        let period = try (Timestamp(bound: request.sinceUnixSeconds, "since") ?? until - .seconds(30 * 86400))
            .period(until: until)
        let visible = await replica.visibility
        var report = UsageReport(period: period, by: dimensions) { key in
            (request.user.isEmpty || key.user == request.user)
                && (request.account.isEmpty || key.account == request.account)
                && (request.site.isEmpty || key.site == request.site)
                && visible.includes(owner: UserID(rawValue: key.user), account: AccountID(rawValue: key.account))
        }
        let (state, index) = await replica.indexedState
        report = try await replica.recordStore().adding(to: report, throughIndex: index)
        for record in state.openUsage(at: time) { report.add(record) }

        var reply = WireUsageReply()
        reply.sinceUnixSeconds = period.lowerBound.seconds
        reply.untilUnixSeconds = period.upperBound.seconds
        reply.by = request.by
        reply.rows = Self.rows(of: report, by: dimensions)
        guard reply.rows.count <= Self.rowLimit else {
            throw RPCFailure(
                .invalid,
                "the report has \(reply.rows.count) rows, and the limit is \(Self.rowLimit); choose a shorter period, "
                    + "fewer groups, or one user, account or site"
            )
        }
        reply.total = WireUsageRow()
        for (key, amounts) in report.rows { reply.total.add(amounts, in: key.currency) }
        reply.warning = try await replica.warning(about: .usage)
        let retention = state.access.recordRetention
        if reply.warning.isEmpty, period.lowerBound.day < (time - retention).day {
            reply.warning = "Usage is kept for \(retention.text), so the period's beginning is missing."
        }
        return reply
    }

    private static func dimensions(_ names: [String]) throws -> Set<UsageReport.Dimension> {
        let known = names.compactMap(UsageReport.Dimension.init)
        let dimensions = Set(known)
        guard dimensions.count == names.count, dimensions.intersection([.day, .week, .month]).count <= 1 else {
            throw RPCFailure(.invalid, "group by any of user, account and site, and by one of day, week and month")
        }
        return dimensions
    }

    private static func rows(of report: UsageReport, by dimensions: Set<UsageReport.Dimension>) -> [WireUsageRow] {
        // Dates are cut to `YYYY-MM` for months, to `YYYY-MM-DD` for days and weeks, and otherwise to nothing.
        let dateLength = dimensions.contains(.month) ? 7 : dimensions.isDisjoint(with: [.day, .week]) ? 0 : 10
        var rows: [[String]: WireUsageRow] = [:]
        for (key, amounts) in report.rows {
            let period = String(Timestamp(day: key.day).description.prefix(dateLength))
            rows[[period, key.user, key.account, key.site], default: WireUsageRow()].add(amounts, in: key.currency)
        }
        return rows.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map { names, sums in
            var row = sums
            row.period = names[0]
            row.user = names[1]
            row.account = names[2]
            row.site = names[3]
            return row
        }
    }
}

extension WireUsageRow {
    fileprivate mutating func add(_ amounts: UsageAmounts, in currency: String) {
        cpuHours += amounts.cpuHours
        cpuUsedHours += amounts.cpuUsedHours
        memoryGibHours += amounts.memoryHours
        gpuHours += amounts.gpuHours
        if amounts.cost > 0 { cost[currency, default: 0] += amounts.cost }
        jobs += UInt32(clamping: Int(amounts.jobs))
        failedJobs += UInt32(clamping: Int(amounts.failedJobs))
        deadlinesMet += UInt32(clamping: Int(amounts.deadlinesMet))
        deadlinesMissed += UInt32(clamping: Int(amounts.deadlinesMissed))
    }
}
