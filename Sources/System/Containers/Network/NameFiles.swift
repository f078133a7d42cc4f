internal import JobModel
internal import LinuxSystem

/// Generates a container's `/etc/hosts`, `/etc/resolv.conf` and `/etc/hostname`, anew on each node.
enum NameFiles {
    /// The files in which systemd-resolved and NetworkManager list the upstream servers of their stub resolvers.
    private static let upstreamResolvers = [
        "/run/systemd/resolve/resolv.conf", "/run/NetworkManager/no-stub-resolv.conf",
    ]

    /// `/etc/hosts` of a container that uses the node's network: the node's entries, plus the container's name.
    static func hosts(_ hostname: String, node: String) -> String {
        let known = node.split(whereSeparator: \.isNewline).flatMap { line in
            line.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace).dropFirst().map { $0.lowercased() }
        }
        let missing = ["localhost", hostname].filter { !known.contains($0.lowercased()) }
        let endsWithNewline = node.isEmpty || node.last?.isNewline == true
        return node + (endsWithNewline ? "" : "\n") + missing.map { "127.0.0.1\t\($0)\n" }.joined()
    }

    /// `/etc/hosts` of a container with its own address; the node's entries are left out.
    ///
    /// They would name interfaces that the container lacks.
    static func hosts(_ hostname: String, _ network: ContainerNetwork, members: String = "") -> String {
        "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n"
            + (members.isEmpty ? "\(network.address.address)\t\(hostname)\n" : members)
    }

    /// `/etc/resolv.conf` of a container with its own address, which cannot reach a stub resolver on the node's
    /// loopback.
    ///
    /// The first file among `node` and `upstream` that names a reachable server is used.
    static func resolver(node: String, upstream: [String]) -> String {
        let files = ([node] + upstream).map { file in
            let lines = file.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
            return lines.filter { !isLoopbackServer($0) }
        }
        if let file = files.first(where: { $0.contains { server($0) != nil } }) { return file.joined(separator: "\n") }
        // Explain the problem in the file, where a user will look first.
        let reason =
            "# The node's name server answers on its loopback interface only, which this container does not reach.\n"
        return (node.isEmpty ? "" : reason) + files[0].joined(separator: "\n")
    }

    /// `/etc/resolv.conf` for the cluster's DNS server, which forwards other names to the node's servers.
    ///
    /// A container on the node's network keeps those servers as fallbacks, in case the cluster network is disabled.
    static func resolver(node: String, server clusterServer: String, keepsServers: Bool) -> String {
        let lines = node.split(whereSeparator: \.isNewline).filter { keepsServers || server($0) == nil }.map { line in
            line.hasPrefix("options")
                ? line.split(whereSeparator: \.isWhitespace).filter { $0 != "rotate" }.joined(separator: " ")
                : String(line)
        }
        return (["nameserver \(clusterServer)"] + lines).joined(separator: "\n") + "\n"
    }

    /// Prepends a domain to the file's search list; resolvers use only the last such list.
    static func resolver(_ file: String, searchingFirst domain: String) -> String {
        let lines = file.split(whereSeparator: \.isNewline).map { $0.split(whereSeparator: \.isWhitespace) }
        func isList(_ fields: [Substring]) -> Bool { fields.first == "search" || fields.first == "domain" }
        let list = ["search", domain[...]] + (lines.last(where: isList)?.dropFirst() ?? [])
        return (lines.filter { !isList($0) } + [list]).map { $0.joined(separator: " ") + "\n" }.joined()
    }

    /// A file's content for a container with only loopback: lookups fail immediately, and the node's names stay hidden.
    static func content(of file: String, withLoopbackOnly hostname: String) -> String {
        switch file {
        case "hostname": "\(hostname)\n"
        case "hosts": hosts(hostname, node: "")
        default: "# This container has only a loopback interface; `godwit job explain` says why.\n"
        }
    }

    /// A file's content for a container with a network, derived from the node's file.
    static func content(
        of file: String,
        hostname: String,
        network: ContainerNetwork?,
        server: String? = nil,
        members: String = ""
    ) -> String {
        let node = (try? FileSystem.readText("/etc/\(file)")) ?? ""
        if file == "resolv.conf", let server, network == nil || network?.routed != nil {
            let file = resolver(node: node, server: server, keepsServers: network == nil)
            return network?.searchDomain.map { resolver(file, searchingFirst: $0) } ?? file
        }
        return switch (file, network) {
        case ("hostname", _): "\(hostname)\n"
        case ("hosts", let network?): hosts(hostname, network, members: members)
        case ("hosts", nil): hosts(hostname, node: members + node)
        case ("resolv.conf", .some):
            resolver(node: node, upstream: upstreamResolvers.compactMap { try? FileSystem.readText($0) })
        default: node
        }
    }

    private static func server(_ line: Substring) -> Substring? {
        let fields = line.split(whereSeparator: \.isWhitespace)
        return fields.count > 1 && fields[0] == "nameserver" ? fields[1] : nil
    }

    private static func isLoopbackServer(_ line: Substring) -> Bool {
        server(line).map { $0.hasPrefix("127.") || $0 == "::1" } ?? false
    }
}
