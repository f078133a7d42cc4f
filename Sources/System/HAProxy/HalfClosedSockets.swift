import LinuxSystem

/// Ends the sessions whose client has closed its side, which HAProxy's `shutdown` commands skip.
///
/// A kernel without `CONFIG_INET_DIAG_DESTROY` leaves them to their timeouts.
enum HalfClosedSockets {
    /// Ends the sessions that wait for a last answer from these servers, each given as `ADDRESS:PORT`.
    static func destroy(toServers endpoints: Set<String>) async {
        await destroy(in: ["fin-wait-1", "fin-wait-2"], peers: endpoints)
    }

    /// Ends the sessions that still send to these clients, each given as `ADDRESS:PORT`.
    static func destroy(toClients endpoints: Set<String>) async {
        await destroy(in: ["close-wait"], peers: endpoints)
    }

    private static func destroy(in states: [String], peers: Set<String>) async {
        let conditions: [String] = peers.sorted().prefix(500).compactMap { peer in
            guard let colon = peer.lastIndex(of: ":"), peer[..<colon].allSatisfy({ $0.isHexDigit || ".:".contains($0) })
            else { return nil }
            return "dst [\(peer[..<colon])]\(peer[colon...])"
        }
        // Without a condition, `ss` would take every socket in these states.
        guard !conditions.isEmpty else { return }
        let filter: [String] = states.flatMap { ["state", $0] } + [conditions.joined(separator: " or ")]
        await bestEffort("close half-closed connections") {
            _ = try await ProcessRunner.run(
                .tool("ss", ["--kill", "--tcp", "--numeric"] + filter),
                timeout: .seconds(5)
            )
        }
    }
}
