internal import LinuxSystem

/// A table of nftables that belongs to Godwit: `inet godwit-NAME`.
package struct FilterTable: Sendable, Equatable {
    /// The name without the prefix `godwit-`.
    package let name: String
    /// The sets and chains in nft(8) syntax, which requires a newline before each closing brace.
    package let body: String

    /// `body` is not escaped, so it must contain no user input.
    package init(_ name: String, _ body: String) {
        self.name = name
        self.body = body
    }
}

/// Godwit's tables in a machine's packet filter.
package protocol PacketFilter: Sendable {
    /// Replaces a table atomically, so that each packet meets either the old or the new rules.
    func replace(_ table: FilterTable) async throws
    /// Removes a table, if it exists.
    func remove(_ name: String) async throws
}

/// The kernel's packet filter, configured through nft(8).
///
/// Calls for the same table must not overlap.
package actor Nftables: PacketFilter {
    private var appliedBodies: [String: String] = [:]

    package init() {}

    package func replace(_ table: FilterTable) async throws {
        // Check that the table still exists, because reloading another firewall may remove all tables.
        if appliedBodies[table.name] == table.body, Self.exists(table.name) { return }
        appliedBodies[table.name] = nil
        // Adding the table first lets the deletion succeed whether or not it existed.
        let declaration = "table inet godwit-\(table.name)"
        try await run("add \(declaration)\ndelete \(declaration)\n\(declaration) {\n\(table.body)\n}\n")
        appliedBodies[table.name] = table.body
    }

    package func remove(_ name: String) async throws {
        appliedBodies[name] = nil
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
    /// The body of each table, by name.
    package private(set) var tables: [String: String] = [:]

    package init() {}

    package func replace(_ table: FilterTable) { tables[table.name] = table.body }
    package func remove(_ name: String) { tables[name] = nil }
}
