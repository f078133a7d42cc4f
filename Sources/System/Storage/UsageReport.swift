package import ClusterModel
package import StateCore

/// Sums of usage over a period, in groups.
package struct UsageReport: Sendable {
    /// A property to group rows by.
    ///
    /// Days, weeks and months are in UTC.
    package enum Dimension: String, Sendable, CaseIterable {
        case user, account, site, day, week, month
    }

    /// The grouping key of a row.
    ///
    /// Fields that the report is not grouped by are zero or empty.
    package struct Key: Sendable, Hashable {
        /// The first day of the row's period (a day, week or month).
        package var day: Int64
        /// The owner of the jobs; empty unless the report is by user.
        package var user: String
        /// The jobs' account; empty unless the report is by account.
        package var account: String
        /// The jobs' site; empty unless the report is by site.
        package var site: String
        /// The currency, which is always part of the key so that costs in different currencies are never added.
        package var currency: String
    }

    let period: Range<Timestamp>
    /// The dimensions to group by.
    ///
    /// This is an array, because a set would hash several times for each row.
    private let dimensions: [Dimension]
    private let includes: @Sendable (Key) -> Bool
    /// The sums so far.
    package private(set) var rows: [Key: UsageAmounts] = [:]

    /// Creates an empty report.
    ///
    /// The filter `includes` receives each complete key, before grouping.
    package init(period: Range<Timestamp>, by dimensions: Set<Dimension>, includes: @escaping @Sendable (Key) -> Bool) {
        self.period = period
        self.dimensions = Array(dimensions)
        self.includes = includes
    }

    /// Adds the part of a record that lies in the period.
    package mutating func add(_ record: UsageRecord) { add(record, in: period) }

    mutating func add(_ record: UsageRecord, in part: Range<Timestamp>) {
        for (key, amounts) in record.days(in: part) { add(amounts, to: key) }
    }

    mutating func add(_ amounts: UsageAmounts, to key: Key) {
        guard includes(key) else { return }
        var group = key
        if !dimensions.contains(.user) { group.user = "" }
        if !dimensions.contains(.account) { group.account = "" }
        if !dimensions.contains(.site) { group.site = "" }
        group.day =
            if dimensions.contains(.day) {
                key.day
            } else if dimensions.contains(.week) {
                key.day - (CivilDate.weekday(ofDay: key.day) + 6) % 7
            } else if dimensions.contains(.month) {
                Timestamp(day: key.day).calendarMonth.lowerBound.day
            } else {
                0
            }
        rows[group, default: UsageAmounts()] += amounts
    }
}

extension UsageRecord {
    /// Splits the record's usage within a period by day.
    func days(in period: Range<Timestamp>) -> [(UsageReport.Key, UsageAmounts)] {
        guard !period.isEmpty, start < period.upperBound, end >= period.lowerBound else { return [] }
        return (max(start, period.lowerBound).day...min(end, period.upperBound).day).compactMap { day in
            let part = amounts(in: (Timestamp(day: day)..<Timestamp(day: day + 1)).clamped(to: period))
            let key = UsageReport.Key(day: day, user: user.rawValue, account: account, site: site, currency: currency)
            return part == UsageAmounts() ? nil : (key, part)
        }
    }
}
