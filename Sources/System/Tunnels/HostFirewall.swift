internal import LinuxSystem

/// An accept rule in one of the built-in chains of iptables(8).
package struct HostRule: Sendable, Equatable {
    /// `FORWARD` or `INPUT`.
    package let chain: String
    /// The match arguments, as `iptables -S` prints them.
    package let match: [String]
    /// Whether the rule applies only to IPv4.
    package let isIPv4Only: Bool

    /// Splits `match` at spaces without quoting, so it must contain no user input.
    package init(_ chain: String, _ match: String, isIPv4Only: Bool = false) {
        self.chain = chain
        self.match = match.split(separator: " ").map(String.init)
        self.isIPv4Only = isIPv4Only
    }

    /// The comment that identifies Godwit's rules.
    static let commentArguments = ["-m", "comment", "--comment", "godwit"]

    /// The arguments that follow `-I` or `-D`.
    var words: [String] { [chain] + match + Self.commentArguments + ["-j", "ACCEPT"] }
}

/// The host firewalls that other programs, such as Docker and ufw, maintain.
///
/// A packet must pass every table, so accepting the packet in Godwit's table does not override a drop in another table.
package protocol HostFirewall: Sendable {
    /// Replaces Godwit's iptables rules with these; throws with a remedy if another firewall still blocks containers.
    func allow(_ rules: [HostRule]) async throws
}

/// The firewalls of this network namespace.
///
/// Calls must not overlap.
package actor SystemHostFirewall: HostFirewall {
    /// The legacy iptables backend has no generation counter, so it is read again after this time.
    private static let legacyInterval = Duration.seconds(5)

    private struct Check {
        var rules: [HostRule]
        var generation: UInt32?
        var at: ContinuousClock.Instant
        var problem: (any Error)?
    }

    private var lastCheck: Check?

    package init() {}

    package func allow(_ rules: [HostRule]) async throws {
        let generation = Self.generation()
        let isStale = lastCheck.map { check in
            check.rules != rules || check.generation != generation
                || check.at.duration(to: .now) > Self.legacyInterval && (check.problem != nil || Self.hasLegacyTables)
        }
        if isStale ?? true {
            var check = Check(rules: rules, generation: generation, at: .now)
            do { try await Self.apply(rules) } catch { check.problem = error }
            lastCheck = check
        }
        if let problem = lastCheck?.problem { throw problem }
    }

    private static func apply(_ rules: [HostRule]) async throws {
        for program in ["iptables", "ip6tables"] where FilterProgram.find(program) != nil {
            // If the kernel lacks IPv6 or this backend's modules, there is no such firewall to open.
            guard let listing = try? await FilterProgram.run(program, ["-w", "10", "-S"]) else { continue }
            let wanted = rules.filter { program == "iptables" || !$0.isIPv4Only }
            for change in IPTablesRules(listing).changes(toHave: wanted) {
                _ = try await FilterProgram.run(program, ["-w", "10"] + change)
            }
        }
        if !rules.isEmpty, let chain = await blockingChain() {
            throw FilterProgram.Failure(description: "\(chain.problem) \(chain.remedy)")
        }
        if !rules.isEmpty, await Firewalld.running()?.forwardsContainers == false {
            throw FilterProgram.Failure(
                description:
                    "firewalld rejects the packets of containers. `godwitd doctor` on that node prints the commands to run."
            )
        }
    }

    /// A forward chain of nftables that drops the containers' packets.
    ///
    /// The agent does not modify such a chain, because an administrator maintains it in a configuration file.
    static func blockingChain() async -> NftChain? {
        let listing = (try? await FilterProgram.run("nft", ["list", "chains"])) ?? ""
        for chain in NftChain.droppingForwardChains(in: listing) {
            let rules = try? await FilterProgram.run("nft", ["list", "chain", chain.family, chain.table, chain.name])
            if rules?.contains("\"godwit") == false { return chain }
        }
        return nil
    }

    /// Reads the generation counter of nftables, which changes with every transaction, without starting nft(8).
    private static func generation() -> UInt32? {
        let response = try? NetlinkSocket(.netfilter).request(
            NFT.getGeneration,
            body: [0, 0, 0, 0],
            doing: "read nftables"
        )
        return response?.first.flatMap {
            NetlinkAttributes(parsing: $0.dropFirst(NFT.headerBytes)).integer(NFT.generationID)
        }
    }

    private static var hasLegacyTables: Bool {
        ["ip", "ip6"].contains {
            (try? FileSystem.readText("/proc/net/\($0)_tables_names"))?.contains("filter") == true
        }
    }
}

/// The filter table as `iptables -S` prints it.
struct IPTablesRules {
    private let lines: [[String]]

    init(_ text: String) { lines = text.split(separator: "\n").map { $0.split(separator: " ").map(String.init) } }

    /// The iptables argument lists that replace Godwit's current rules with `wanted`.
    ///
    /// No rules are added to a chain that accepts everything, so a machine without a firewall stays unchanged.
    func changes(toHave wanted: [HostRule]) -> [[String]] {
        let existingRules = lines.filter { $0.first == "-A" && $0.contains(HostRule.commentArguments) }.map {
            Array($0.dropFirst())
        }
        let neededRules = wanted.filter { mayDrop($0.chain) }.map(\.words)
        return existingRules.filter { !neededRules.contains($0) }.map { ["-D"] + $0 }
            + neededRules.filter { !existingRules.contains($0) }.map { ["-I"] + $0 }
    }

    private func mayDrop(_ chain: String) -> Bool {
        lines.contains {
            $0 == ["-P", chain, "DROP"] || $0.starts(with: ["-A", chain]) && !$0.contains(HostRule.commentArguments)
        }
    }
}

/// A base chain of nftables.
struct NftChain: Equatable {
    let family: String
    let table: String
    let name: String

    /// Finds the forward chains with policy `drop` in the output of `nft list chains`, except those managed by
    /// iptables.
    static func droppingForwardChains(in text: String) -> [NftChain] {
        var family = ""
        var table = ""
        var name = ""
        var found: [NftChain] = []
        for line in text.split(separator: "\n") {
            let words = line.split(whereSeparator: \.isWhitespace).map(String.init)
            if words.count > 2, words[0] == "table" {
                family = words[1]
                table = words[2]
            }
            if words.count > 1, words[0] == "chain" { name = words[1] }
            let isManagedByIPTables = family != "inet" && table == "filter" && name == "FORWARD"
            if words.contains(["hook", "forward"]), words.contains(["policy", "drop;"]), !isManagedByIPTables,
                ["inet", "ip", "ip6"].contains(family)
            {
                found.append(NftChain(family: family, table: table, name: name))
            }
        }
        return found
    }

    var problem: String { "The nftables chain \(family) \(table) \(name) drops the packets of containers." }

    var remedy: String {
        "Run this, and add the rules to /etc/nftables.conf: for i in godwit gwt gwg; do for d in iifname oifname; do "
            + "nft insert rule \(family) \(table) \(name) $d \"$i*\" accept; done; done"
    }
}

/// Records the rules without applying them, for tests.
package actor InMemoryHostFirewall: HostFirewall {
    /// The rules of the last call.
    package private(set) var rules: [HostRule] = []

    package init() {}

    package func allow(_ rules: [HostRule]) { self.rules = rules }
}
