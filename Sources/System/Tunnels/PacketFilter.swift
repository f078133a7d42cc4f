internal import LinuxSystem

/// A table of nftables that belongs to Godwit: `inet godwit-NAME`.
package struct FilterTable: Sendable, Equatable {
    /// Without `godwit-`.
    package let name: String
    /// Sets and chains in the language of nft(8), which wants a line end before the closing brace of each.
    package let body: String

    /// Takes the text as it is: nothing that a user wrote may be in it.
    package init(_ name: String, _ body: String) {
        self.name = name
        self.body = body
    }
}

/// The packet filter of a machine, as far as it is Godwit's.
package protocol PacketFilter: Sendable {
    /// Puts a table in the place of the one with its name; each packet meets either the old or the new.
    func replace(_ table: FilterTable) async throws
    /// Removes a table; none there is no error.
    func remove(_ name: String) async throws
}

/// The kernel's filter, through nft(8). Each table has one caller at a time.
package actor Nftables: PacketFilter {
    private var written: [String: String] = [:]

    /// Writes nothing yet.
    package init() {}

    package func replace(_ table: FilterTable) async throws {
        // A firewall that is reloaded may remove all tables.
        if written[table.name] == table.body, Self.exists(table.name) { return }
        written[table.name] = nil
        // Only what exists can be deleted, and adding what exists does no harm.
        let head = "table inet godwit-\(table.name)"
        try await run("add \(head)\ndelete \(head)\n\(head) {\n\(table.body)\n}\n")
        written[table.name] = table.body
    }

    package func remove(_ name: String) async throws {
        written[name] = nil
        if Self.exists(name) { try await run("delete table inet godwit-\(name)\n") }
    }

    /// Costs no process: NFT_MSG_GETTABLE for NFPROTO_INET, with NFTA_TABLE_NAME.
    private static func exists(_ name: String) -> Bool {
        var attributes = NetlinkAttributes()
        attributes.add(1, "godwit-\(name)")
        return (try? NetlinkSocket(.netfilter).request(0x0A01, body: [1, 0, 0, 0] + attributes.bytes, doing: "find"))
            != nil
    }

    /// One script is one transaction.
    private func run(_ script: String) async throws {
        _ = try await FilterProgram.run("nft", ["-f", "-"], input: script)
    }
}

/// A filter that only remembers, for tests.
package actor InMemoryFilter: PacketFilter {
    /// The bodies by their names.
    package private(set) var tables: [String: String] = [:]

    /// Without any table.
    package init() {}

    package func replace(_ table: FilterTable) { tables[table.name] = table.body }
    package func remove(_ name: String) { tables[name] = nil }
}
