import ClusterModel
import StateCore

/// Usage records on disk, with their sums for each day.
///
/// A report uses the daily sums for whole days, and individual records only for the partial days at either end.
enum UsageTable {
    /// The numeric columns, in the order of ``UsageAmounts/figures``.
    private static let figures = [
        "cpuHours", "cpuUsedHours", "memoryHours", "gpuHours", "cost", "jobs", "failedJobs", "deadlinesMet",
        "deadlinesMissed",
    ]
    private static let columns =
        (["user", "account", "site", "currency"].map { "\($0) TEXT NOT NULL" } + figures.map { "\($0) REAL NOT NULL" })
        .joined(separator: ", ")
    private static let placeholders = String(repeating: ", ?", count: 4 + figures.count)

    static let schema = """
        CREATE TABLE IF NOT EXISTS usage (
            number INTEGER PRIMARY KEY, began INTEGER NOT NULL, ended INTEGER NOT NULL, \(columns)
        );
        CREATE INDEX IF NOT EXISTS usage_by_end ON usage (ended, began);
        CREATE INDEX IF NOT EXISTS usage_by_length ON usage (ended - began);
        CREATE TABLE IF NOT EXISTS usageDay (
            day INTEGER NOT NULL, \(columns), PRIMARY KEY (day, user, account, site, currency)
        ) WITHOUT ROWID;
        """

    private static let insertRecordSQL = "INSERT INTO usage VALUES (?, ?, ?\(placeholders))"
    private static let addToDaySQL = """
        INSERT INTO usageDay VALUES (?\(placeholders)) ON CONFLICT (day, user, account, site, currency)
        DO UPDATE SET \(figures.map { "\($0) = \($0) + excluded.\($0)" }.joined(separator: ", "))
        """

    static func write(_ usage: [RecordPage.Usage], to database: Database) throws {
        var sums: [UsageReport.Key: UsageAmounts] = [:]
        for numbered in usage {
            let record = numbered.record
            let keyValues: [Database.Value] = [
                .number(numbered.number), .integer(record.start.rawValue), .integer(record.end.rawValue),
            ]
            let names = [record.user.rawValue, record.account, record.site, record.currency]
            try database.forEachRow(insertRecordSQL, keyValues + values(names, record.amounts)) { _ in }
            for (key, amounts) in record.days(in: .epoch..<Timestamp(day: record.end.day + 1)) {
                sums[key, default: UsageAmounts()] += amounts
            }
        }
        for (key, amounts) in sums {
            let names = [key.user, key.account, key.site, key.currency]
            try database.forEachRow(addToDaySQL, [.integer(key.day)] + values(names, amounts)) { _ in }
        }
    }

    static func read(_ range: Range<UInt64>, from database: Database) throws -> [RecordPage.Usage] {
        let sql = "SELECT * FROM usage WHERE number >= ? AND number < ? ORDER BY number LIMIT 1000"
        return try database.rows(sql, [.number(range.lowerBound), .number(range.upperBound)]) {
            RecordPage.Usage(number: UInt64($0.integer(0)), record: record($0))
        }
    }

    static func adding(to report: UsageReport, below number: UInt64, from database: Database) throws -> UsageReport {
        var report = report
        let period = report.period
        let firstDay = (period.lowerBound - .nanoseconds(1)).day + 1
        let days = firstDay..<max(firstDay, period.upperBound.day)
        try database.forEachRow(
            "SELECT * FROM usageDay WHERE day >= ? AND day < ?",
            [.integer(days.lowerBound), .integer(days.upperBound)]
        ) { row in
            let key = UsageReport.Key(
                day: row.integer(0),
                user: row.text(1),
                account: row.text(2),
                site: row.text(3),
                currency: row.text(4)
            )
            report.add(amounts(row, from: 5), to: key)
        }
        // The daily sums include records that are newer than the caller's state, so those are subtracted.
        try database.forEachRow("SELECT * FROM usage WHERE number >= ?", [.number(number)]) { row in
            var newerRecord = record(row)
            newerRecord.amounts = newerRecord.amounts.scaled(resources: -1, outcomes: -1)
            report.add(newerRecord, in: Timestamp(day: days.lowerBound)..<Timestamp(day: days.upperBound))
        }
        let partialDays =
            days.isEmpty
            ? [period]
            : [
                period.lowerBound..<Timestamp(day: days.lowerBound),
                Timestamp(day: days.upperBound)..<period.upperBound,
            ]
        // Bound `ended` by the longest record's duration, or the query for the first day would scan the whole index.
        let longestDuration = try database.integer("SELECT max(ended - began) FROM usage") ?? 0
        for part in partialDays where !part.isEmpty {
            try database.forEachRow(
                "SELECT * FROM usage INDEXED BY usage_by_end WHERE ended >= ?1 AND ended < ?2 + ?3 AND began < ?2 "
                    + "AND number < ?4",
                [
                    .integer(part.lowerBound.rawValue), .integer(part.upperBound.rawValue), .integer(longestDuration),
                    .number(number),
                ]
            ) { report.add(record($0), in: part) }
        }
        return report
    }

    /// Deletes a batch of the records that ended before `time`, and returns their number.
    static func expire(before time: Timestamp, in database: Database) throws -> Int {
        try database.execute("DELETE FROM usageDay WHERE day < ?", .integer(time.day))
        try database.execute(
            "DELETE FROM usage WHERE number IN (SELECT number FROM usage WHERE ended < ? LIMIT 2000)",
            .integer(time.rawValue)
        )
        return database.changedRowCount
    }

    private static func values(_ names: [String], _ amounts: UsageAmounts) -> [Database.Value] {
        names.map { .text($0) } + amounts.figures.map { .real($0) }
    }

    private static func record(_ row: borrowing Database.Row) -> UsageRecord {
        var record = UsageRecord(
            user: UserID(rawValue: row.text(3)),
            account: row.text(4),
            start: Timestamp(rawValue: row.integer(1)),
            end: Timestamp(rawValue: row.integer(2))
        )
        record.site = row.text(5)
        record.currency = row.text(6)
        record.amounts = amounts(row, from: 7)
        return record
    }

    private static func amounts(_ row: borrowing Database.Row, from first: Int32) -> UsageAmounts {
        UsageAmounts { row.real(first + $0) }
    }
}
