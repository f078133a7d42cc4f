internal import LinuxSystem

/// A table of nftables that belongs to Godwit: `inet godwit-NAME`.
package struct FilterTable: Sendable, Equatable {
    /// The name without the prefix `godwit-`.
    package let name: String
    /// The sets and chains in nft(8) syntax, which requires a newline before each closing brace.
    package let body: String
    /// The elements of sets and maps that `body` declares, by their name.
    package let elements: [String: [String]]

    /// Nothing is escaped, so the arguments must contain no user input.
    package init(_ name: String, _ body: String, elements: [String: [String]] = [:]) {
        self.name = name
        self.body = body
        self.elements = elements
    }

    /// The nft script that installs this table in place of `current`.
    ///
    /// If only elements differ, it refills their sets, and the chains keep their counters.
    func script(replacing current: FilterTable?) -> String {
        let table = "inet godwit-\(name)"
        let kept = current?.body == body ? current?.elements : nil
        // Adding the table first lets the deletion succeed whether or not it existed.
        var script = kept == nil ? "add table \(table)\ndelete table \(table)\ntable \(table) {\n\(body)\n}\n" : ""
        for (set, members) in elements.sorted(by: { $0.key < $1.key }) where members != kept?[set] {
            if kept != nil { script += "flush \(body.contains("map \(set) {") ? "map" : "set") \(table) \(set)\n" }
            if !members.isEmpty { script += "add element \(table) \(set) { \(members.joined(separator: ", ")) }\n" }
        }
        return script
    }
}

/// Godwit's tables in a machine's packet filter.
package protocol PacketFilter: Sendable {
    /// Replaces a table atomically, so that each packet meets either the old or the new rules.
    func replace(_ table: FilterTable) async throws
    /// Whether a table exists, even one of an earlier agent.
    func has(_ name: String) async -> Bool
    /// Removes a table, if it exists.
    func remove(_ name: String) async throws
}

/// The kernel's packet filter, configured through nft(8).
///
/// Calls for the same table must not overlap.
package actor Nftables: PacketFilter {
    private var appliedTables: [String: FilterTable] = [:]

    package init() {}

    package func replace(_ table: FilterTable) async throws {
        // Check that the table still exists, because reloading another firewall may remove all tables.
        let current = Self.exists(table.name) ? appliedTables[table.name] : nil
        guard current != table else { return }
        // After a failure, the next call replaces the whole table.
        appliedTables[table.name] = nil
        try await run(table.script(replacing: current))
        appliedTables[table.name] = table
    }

    package func has(_ name: String) -> Bool { Self.exists(name) }

    package func remove(_ name: String) async throws {
        appliedTables[name] = nil
        if Self.exists(name) { try await run("delete table inet godwit-\(name)\n") }
    }

    /// Asks the kernel for a table through netlink, which is cheaper than starting nft(8).
    private static func exists(_ name: String) -> Bool {
        var attributes = NetlinkAttributes()
        attributes.add(NFT.tableName, "godwit-\(name)")
        let body = [NFT.inet, 0, 0, 0] + attributes.bytes
        return (try? NetlinkSocket(.netfilter).request(NFT.getTable, body: body, doing: "find")) != nil
    }

    /// Runs an nft script as a single transaction.
    private func run(_ script: String) async throws {
        _ = try await FilterProgram.run("nft", ["-f", "-"], input: script)
    }
}

/// Records the tables without applying them, for tests.
package actor InMemoryFilter: PacketFilter {
    /// The tables by name.
    package private(set) var tables: [String: FilterTable] = [:]

    package init() {}

    package func replace(_ table: FilterTable) { tables[table.name] = table }
    package func has(_ name: String) -> Bool { tables[name] != nil }
    package func remove(_ name: String) { tables[name] = nil }
}
