package import ClusterModel
package import StateCore

/// Selects the activities in one account.
package struct ActivityQuery: Sendable {
    package var account: AccountID
    /// The only user whose activities are wanted; nil for all users.
    package var user: UserID?
    /// The times at which the activities were recorded.
    package var period: Range<Timestamp>
    /// Whether tallies include secrets, volumes and datasets, which belong to no account.
    package var includesPersonalObjects = true

    package init(account: AccountID, user: UserID?, period: Range<Timestamp>) {
        self.account = account
        self.user = user
        self.period = period
    }

    /// A condition on the user and the period, with its values.
    fileprivate var filter: (sql: String, values: [Database.Value]) {
        let times: [Database.Value] = [.integer(period.lowerBound.rawValue), .integer(period.upperBound.rawValue)]
        guard let user else { return ("time >= ? AND time < ?", times) }
        return ("time >= ? AND time < ? AND actor = ?", times + [.text(user.rawValue)])
    }
}

/// The typed actions of audit entries, indexed so that a report on one account reads nothing of the others.
enum ActivityTable {
    static let schema = """
        CREATE TABLE IF NOT EXISTS activity (
            number INTEGER PRIMARY KEY,
            time INTEGER NOT NULL,
            actor TEXT NOT NULL,
            account TEXT NOT NULL,
            action TEXT NOT NULL,
            object TEXT NOT NULL
        );
        CREATE INDEX IF NOT EXISTS activity_by_account ON activity (account, actor, action, object, time);
        """

    static func write(_ entry: AuditEntry, to database: Database) throws {
        guard let activity = entry.activity else { return }
        try database.execute(
            "INSERT OR REPLACE INTO activity VALUES (?, ?, ?, ?, ?, ?)",
            .number(entry.sequence),
            .integer(entry.time.rawValue),
            .text(entry.by),
            .text(activity.account ?? ""),
            .text(activity.action.rawValue),
            .text(activity.object)
        )
    }
}

extension RecordStore {
    /// Counts each user's activities in an account, and those on objects that belong to no account.
    ///
    /// Objects with one of `names`, which must not contain spaces, are counted separately, and all others together.
    package func tallies(of query: ActivityQuery, naming names: Set<String>) async throws -> [UserID: [ActivityTally]] {
        try await reading { database in
            let filter = query.filter
            let sql = """
                SELECT actor, action, CASE WHEN instr(?, ' ' || object || ' ') THEN object ELSE '' END AS name, sum(n)
                FROM (
                    SELECT actor, action, object, count(*) AS n FROM activity WHERE account = ? AND \(filter.sql)
                    GROUP BY actor, action, object
                ) GROUP BY actor, action, name
                """
            let list = Database.Value.text(" " + names.joined(separator: " ") + " ")
            var tallies: [UserID: [ActivityTally]] = [:]
            for account in [query.account.rawValue] + (query.includesPersonalObjects ? [""] : []) {
                try database.forEachRow(sql, [list, .text(account)] + filter.values) { row in
                    guard let action = Activity.Action(rawValue: row.text(1)) else { return }
                    let tally = ActivityTally(action, row.text(2), count: Int(row.integer(3)))
                    tallies[UserID(rawValue: row.text(0)), default: []].append(tally)
                }
            }
            return tallies
        }
    }

    /// The newest audit entries with an action, newest first.
    package func entries(with action: Activity.Action, of query: ActivityQuery, limit: Int) async throws -> [AuditEntry]
    {
        try await reading { database in
            let filter = query.filter
            let sql = """
                SELECT entry FROM audit WHERE number IN (
                    SELECT number FROM activity WHERE account = ? AND action = ? AND \(filter.sql)
                    ORDER BY number DESC LIMIT ?
                ) ORDER BY number DESC
                """
            let keys: [Database.Value] = [.text(query.account.rawValue), .text(action.rawValue)]
            return try database.rows(sql, keys + filter.values + [.number(limit)]) {
                try StateCoding.decode(AuditEntry.self, from: $0.bytes(0))
            }
        }
    }
}
