package import JobModel
package import StateCore

/// Accounts, queues, reservations, licences, and the labels that administrators gave to nodes.
package struct ShareTable: Sendable, Codable, Equatable {
    /// The accounts, sorted by name.
    package private(set) var accounts: [ShareAccount] = []
    /// The queues, sorted by name.
    package private(set) var queues: [JobQueue] = []
    /// The reservations, sorted by name, including ended ones that are not pruned yet.
    package private(set) var reservations: [Reservation] = []
    /// The labels that administrators have assigned, by node name.
    ///
    /// They are kept independently of the node's record.
    private var labels: [String: [Label]] = [:]
    /// The software licences; nil while there are none.
    private var licenceTable: LicenceTable?

    package init() {}

    /// The software licences that the cluster has.
    package var licences: LicenceTable { licenceTable ?? LicenceTable() }

    /// An account that administrators have set.
    package func account(_ name: AccountID) -> ShareAccount? {
        let position = accounts.firstSortedIndex { $0.name >= name }
        return position < accounts.count && accounts[position].name == name ? accounts[position] : nil
    }

    /// The part of the table that a user's own nodes may see: that user's accounts, all queues and licences.
    package func restricted(to owner: NodeOwner) -> ShareTable {
        var table = ShareTable()
        table.accounts = accounts.filter {
            $0.hasMember(owner.user) || $0.name == owner.account || $0.name == ShareAccount.defaultName
        }
        table.queues = queues
        table.licenceTable = licenceTable
        return table
    }

    /// A copy with the labels of another table.
    package func withLabels(of other: ShareTable) -> ShareTable {
        var table = self
        table.labels = other.labels
        return table
    }

    /// A table with nothing but the labels of one node; nil if it has none.
    package func onlyLabels(of node: NodeID) -> ShareTable? {
        guard let assigned = labels[node.rawValue] else { return nil }
        var table = ShareTable()
        table.labels = [node.rawValue: assigned]
        return table
    }

    /// The effective settings of an account: its own, or else those of `default`.
    package func effectiveSettings(of name: AccountID) -> ShareAccount {
        var settings = account(name) ?? account(ShareAccount.defaultName) ?? ShareAccount(name: name)
        settings.name = name
        return settings
    }

    /// The queue with this name.
    package func queue(_ name: QueueID) -> JobQueue? { queues.first { $0.name == name } }

    /// The reservation with this name.
    package func reservation(_ name: ReservationID) -> Reservation? { reservations.first { $0.name == name } }

    /// The labels that administrators gave a node, sorted by key.
    package func labels(of node: NodeID) -> [Label] { labels[node.rawValue] ?? [] }

    /// The sum of a job's priority and its queue's.
    package func priority(of specification: JobSpecification) -> Int {
        specification.scheduling.priority + (specification.scheduling.queue.flatMap(queue)?.priority ?? 0)
    }

    /// Refuses a reservation that exceeds a node's capacity together with the overlapping ones.
    package func requireCapacity(for new: Reservation, on node: NodeID, of capacity: Amounts) throws(Refusal) {
        try require(
            (new.each ?? capacity).fits(into: capacity),
            "Node \(node) has less than that; see `godwit node show \(node)`."
        )
        let others = reservations.filter {
            $0.name != new.name && $0.start < new.end && new.start < $0.end && $0.nodes.contains(node)
        }
        for other in others {
            // The reserved total peaks when a reservation starts.
            let moment = max(other.start, new.start)
            let concurrent = others.filter { $0.start <= moment && moment < $0.end } + [new]
            if concurrent.reduce(Amounts.zero, { $0 + ($1.each ?? capacity) }).fits(into: capacity) { continue }
            throw Refusal(
                .conflict,
                "Reservation '\(other.name)' has node \(node) then. Choose another time, or end it with `godwit queue "
                    + "unreserve \(other.name)`."
            )
        }
    }

    /// Changes accounts in place; `body` must not rename them.
    package mutating func updateAccounts(_ body: (inout ShareAccount) -> Void) {
        for index in accounts.indices { body(&accounts[index]) }
    }

    /// Forgets reservations that are over.
    package mutating func prune(at time: Timestamp) { reservations.removeAll { $0.end <= time } }

    /// Forgets the labels of a node that has left.
    package mutating func forget(_ node: NodeID) { labels[node.rawValue] = nil }

    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(
        _ command: ShareCommand,
        usage: inout UsageLedger,
        audit: inout AuditLog
    ) throws(Refusal) {
        let sentence: String
        switch command {
        case .setAccountShare(let account, _, _): sentence = try set(account)
        case .setQueue(let queue, _, _): sentence = try set(queue)
        case .reserve(let reservation, _, let time): sentence = try set(reservation, at: time)
        case .removeAccountShare(let name, _, _): sentence = try accounts.remove(name, at: \.name, "account")
        case .removeQueue(let name, _, _): sentence = try queues.remove(name, at: \.name, "queue")
        case .unreserve(let name, _, _): sentence = try reservations.remove(name, at: \.name, "reservation")
        case .setLicence(let name, let total, _, _):
            var changed = licences
            sentence = try changed.set(name, to: total)
            licenceTable = changed.all.isEmpty ? nil : changed
        case .setHalfLife(let halfLife, _, let time):
            try require(SchedulingOptions.timeLimitRange.contains(halfLife), "The half-life is 1 s to 10 years.")
            usage.setHalfLife(halfLife, at: time)
            sentence = "The half-life of usage is \(halfLife.text)."
        case .labelNode(let node, let newLabels, _, _):
            try check(newLabels)
            let hasReservedKey = newLabels.contains { $0.key.hasPrefix("godwit-") }
            try require(!hasReservedKey, "Labels that begin with godwit- are the agent's own. Choose another key.")
            labels[node.rawValue] = newLabels.isEmpty ? nil : newLabels
            sentence = "Node \(node) has the labels: \(list(newLabels.map { "\($0.key)=\($0.value)" }) ?? "none")."
        }
        audit.add(sentence, by: command.origin.by.rawValue, at: command.origin.time)
    }

    private mutating func set(_ new: ShareAccount) throws(Refusal) -> String {
        var account = new
        if account.teachers == [] { account.teachers = nil }
        let quota = account.quota
        try require((0.01...10_000).contains(account.weight), "A weight is 0.01 to 10000.")
        try require((0...1e9).contains(quota.vcpus?.rawValue ?? 0), "A quota is 0 to 1000000000 vCPUs.")
        try require(
            min(quota.gpus ?? 0, Double(quota.jobs ?? 0)) >= 0 && quota.memory ?? .zero >= .zero,
            "A quota is at least 0."
        )
        try check(priority: account.highestPriority, timeLimit: quota.timeLimit)
        try account.checkSites()
        try check(names: account.members, limit: account.isGroup == true ? 10_000 : 1024)
        try require(
            account.name != ShareAccount.defaultName || account.members.isEmpty,
            "The account 'default' applies to each user without another account, and has no members. Choose another name."
        )
        try require(
            account.name != ShareAccount.defaultName || account.sharesWork == nil,
            "The account 'default' has no members to share work with. Choose another name."
        )
        try check(names: account.teachers ?? [])
        try require(
            account.name != ShareAccount.defaultName || account.teachers == nil,
            "The account 'default' cannot have teachers. Choose another name."
        )
        try accounts.upsert(account, at: \.name, "account", limit: 4096)
        return auditMessage(
            "Account '\(account.name)'",
            [
                "weight": account.weight, "vCPUs": quota.vcpus, "memory": quota.memory,
                "GPUs": quota.gpus?.documentText,
                "jobs": quota.jobs,
                "longest run": quota.timeLimit?.text, "highest priority": account.highestPriority,
                "members": list(account.members), "work": account.sharesWork.map { _ in "shared" },
                "teachers": list(account.teachers ?? []),
                "sites": list((account.sites ?? []).map { "\($0.limitText) with preference \($0.preference)" }),
            ]
        )
    }

    private mutating func set(_ queue: JobQueue) throws(Refusal) -> String {
        try check(priority: queue.priority, timeLimit: queue.timeLimit)
        try check(queue.labels)
        try check(names: queue.accounts)
        try queues.upsert(queue, at: \.name, "queue", limit: 64)
        for index in queues.indices where queue.isDefault { queues[index].isDefault = queues[index].name == queue.name }
        return auditMessage(
            "\(queue.isDefault ? "The default queue" : "Queue") '\(queue.name)'",
            [
                "labels": list(queue.labels.map { "\($0.key)=\($0.value)" }), "priority": queue.priority,
                "longest run": queue.timeLimit?.text, "accounts": list(queue.accounts),
                "state": queue.isStopped ? "stopped" : nil,
            ]
        )
    }

    private mutating func set(_ new: Reservation, at time: Timestamp) throws(Refusal) -> String {
        try require(new.end > max(new.start, time), "A reservation ends after its start, and in the future.")
        try require(!new.nodes.isEmpty, "No node would be reserved. `godwit node list` shows every node.")
        try check(names: new.nodes)
        try check(names: new.accounts)
        if let each = new.each {
            try require(each != .zero && Amounts.zero.fits(into: each), "Reserve at least some vCPUs, memory or GPUs.")
        }
        var activeReservations = reservations.filter { $0.end > time }
        try activeReservations.upsert(new, at: \.name, "reservation", limit: 256)
        reservations = activeReservations
        return auditMessage(
            "Reservation '\(new.name)'",
            [
                (new.each == nil ? "nodes" : "a part of nodes"): list(new.nodes), "from": new.start, "until": new.end,
                "for": list(new.accounts) ?? "maintenance",
            ]
        )
    }

    func check(priority: Int, timeLimit: Duration?) throws(Refusal) {
        try require(SchedulingOptions.priorityRange.contains(priority), "A priority is -1000 to 1000.")
        try require(
            timeLimit.map(SchedulingOptions.timeLimitRange.contains) ?? true,
            "A time limit is 1 s to 10 years."
        )
    }

    private func check(names: [some Identifier], limit: Int = 1024) throws(Refusal) {
        try require(names.count <= limit, "A list has at most \(limit) names.")
        for name in names { try requireName(name) }
    }

    private func check(_ labels: [Label]) throws(Refusal) {
        let fits = labels.allSatisfy { (1...63).contains($0.key.utf8.count) && $0.value.utf8.count <= 255 }
        try require(
            fits && labels.count <= 64,
            "Give at most 64 labels, with keys of 1 to 63 bytes and values up to 255."
        )
    }

    private func list(_ names: [some CustomStringConvertible]) -> String? {
        let firstNames = names.prefix(20).map(\.description).joined(separator: ", ")
        return names.isEmpty ? nil : names.count > 20 ? "\(firstNames) and \(names.count - 20) more" : firstNames
    }

    private func auditMessage(_ subject: String, _ settings: KeyValuePairs<String, Any?>) -> String {
        "\(subject) is set: \(settings.compactMap { name, value in value.map { "\(name) \($0)" } }.joined(separator: "; "))."
    }
}

func require(_ condition: Bool, _ message: @autoclosure () -> String) throws(Refusal) {
    guard condition else { throw Refusal(.invalid, message()) }
}

private func requireName(_ name: some Identifier) throws(Refusal) {
    let isLabel = name is UserID || name is NodeID
    let format = isLabel ? "1 to 63 of a-z, 0-9 and -" : schedulingNameFormat
    try require(
        isLabel ? isDNSLabel(name.rawValue) : isSchedulingName(name.rawValue),
        "'\(name.rawValue.prefix(70))' cannot be a name: use \(format)."
    )
}

extension Refusal {
    /// The refusal for an unknown `account`, `queue` or `reservation`.
    package static func unknown<Name: Identifier>(_ noun: String, _ name: Name, among known: [Name]) -> Refusal {
        let name = String(name.rawValue.prefix(70))
        let hint = closestText(to: name, among: known.map(\.rawValue)).map { " Did you mean '\($0)'?" } ?? ""
        let command = noun == "account" ? "account" : "queue"
        return Refusal(.notFound, "There is no \(noun) '\(name)'.\(hint) `godwit \(command) list` shows all.")
    }
}

// Records that are sorted by their names.
extension Array {
    fileprivate mutating func upsert(
        _ record: Element,
        at name: (Element) -> some Identifier,
        _ noun: String,
        limit: Int
    ) throws(Refusal) {
        try requireName(name(record))
        let position = firstSortedIndex { name($0) >= name(record) }
        if position < count, name(self[position]) == name(record) { remove(at: position) }
        guard count < limit else { throw Refusal(.exhausted, "There are \(limit) \(noun)s. Remove one first.") }
        insert(record, at: position)
    }

    fileprivate mutating func remove<Name: Identifier>(
        _ wanted: Name,
        at name: (Element) -> Name,
        _ noun: String
    ) throws(Refusal) -> String {
        guard let position = firstIndex(where: { name($0) == wanted }) else {
            throw .unknown(noun, wanted, among: map(name))
        }
        remove(at: position)
        return "The \(noun) '\(wanted)' is removed."
    }
}
