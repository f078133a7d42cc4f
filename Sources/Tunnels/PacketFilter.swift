internal import LinuxSystem

/// A table of nftables that belongs to Godwit: `inet godwit-NAME`.
package struct FilterTable: Sendable, Equatable {
    package let name: String
    /// Sets and chains in the language of nft(8), which wants a line end before the closing brace of each.
    package let body: String

    /// Takes the text as it is: nothing that a user wrote may be in it.
    package init(_ name: String, _ body: String) { (self.name, self.body) = (name, body) }
}

/// The packet filter of a machine, as far as it is Godwit's.
package protocol PacketFilter: Sendable {
    /// Puts a table in the place of the one with its name; each packet meets either the old or the new.
    func replace(_ table: FilterTable) async throws
    /// Removes a table; none there is no error.
    func remove(_ name: String) async throws
    /// Removes all of Godwit's tables, also those that an agent before this one left.
    func removeAll() async throws
}

/// The kernel's filter, through nft(8). Each table has one caller at a time.
package actor Nftables: PacketFilter {
    struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    private static let prefix = "table inet godwit-"
    private let namespace: String?
    private let trust: Duration
    private var written: [String: (body: String, seen: ContinuousClock.Instant)] = [:]

    /// A table that was written is believed to be there for `trust`: a firewall that is reloaded may remove all.
    package init(namespace: String? = nil, trust: Duration = .seconds(30)) {
        (self.namespace, self.trust) = (namespace, trust)
    }

    package func replace(_ table: FilterTable) async throws {
        let last = written[table.name]
        if let last, last.body == table.body, last.seen.duration(to: .now) < trust { return }
        written[table.name] = nil
        let isThere = last?.body == table.body ? try await names().contains(table.name) : false
        if !isThere { try await run(Self.removal(table.name) + "\(Self.prefix)\(table.name) {\n\(table.body)\n}\n") }
        written[table.name] = (table.body, .now)
    }

    package func remove(_ name: String) async throws {
        written[name] = nil
        if ProcessRunner.find("nft") != nil { try await run(Self.removal(name)) }
    }

    package func removeAll() async throws {
        guard ProcessRunner.find("nft") != nil else { return }
        for name in try await names() { try await remove(name) }
    }

    /// Only what exists can be deleted, and adding what exists does no harm.
    private static func removal(_ name: String) -> String { "add \(prefix)\(name)\ndelete \(prefix)\(name)\n" }

    private func names() async throws -> [String] {
        try await run("list tables inet\n").split(separator: "\n").filter { $0.hasPrefix(Self.prefix) }
            .map { String($0.dropFirst(Self.prefix.count)) }
    }

    /// One script is one transaction.
    @discardableResult
    private func run(_ script: String) async throws -> String {
        guard let program = ProcessRunner.find("nft") else {
            throw Failure(description: "There is no nft. Install it: apt-get install nftables")
        }
        let words = (namespace.map { ["nsenter", "--net=" + NetworkNamespace.path($0)] } ?? []) + [program, "-f", "-"]
        let command = ProgramCommand(words[0], Array(words.dropFirst()))
        let result = try await ProcessRunner.run(command, input: Array(script.utf8), timeout: .seconds(30))
        if result.isSuccess { return result.outputText }
        let said = result.complaint.split(separator: "\n").prefix(2).joined(separator: ": ").prefix(300)
        throw Failure(description: "nft failed (\(said)). It needs root and a kernel with nf_tables.")
    }
}

/// A filter that only remembers, for tests.
package actor MemoryFilter: PacketFilter {
    /// The bodies by their names.
    package private(set) var tables: [String: String] = [:]

    /// Without any table.
    package init() {}

    package func replace(_ table: FilterTable) { tables[table.name] = table.body }
    package func remove(_ name: String) { tables[name] = nil }
    package func removeAll() { tables = [:] }
}
