import ClusterFile

/// Builds the arguments of `ssh`, which take precedence over the user's configuration.
struct SSHArguments: Sendable {
    /// The files of one connection, in a private folder.
    struct Files: Sendable {
        /// The socket through which later calls share the connection.
        var socket: String
        /// Holds ``SSHArguments/knownHosts(of:)``.
        var knownHosts: String
    }

    var options: ClusterFile.SSH

    /// The name under which pinned keys are looked up, since private addresses repeat between sites.
    private static let alias = "godwit-node"

    private static let fixed = [
        "BatchMode=yes", "NoHostAuthenticationForLocalhost=no", "ForwardAgent=no", "ForwardX11=no",
        "ClearAllForwardings=yes", "RemoteCommand=none", "RequestTTY=no", "LogLevel=ERROR", "ConnectTimeout=30",
        "ServerAliveInterval=15", "ServerAliveCountMax=8", "ControlMaster=auto", "ControlPersist=20",
    ]

    static func knownHosts(of host: Host) -> String { host.hostKeys.map { "\(alias) \($0)\n" }.joined() }

    /// All arguments but the remote command.
    func arguments(for host: Host, files: (Host) throws(SetupFailure) -> Files) throws(SetupFailure) -> [String] {
        let own = try files(host)
        var settings = Self.fixed + ["ControlPath=" + Self.path(own.socket)]
        if host.hostKeys.isEmpty {
            settings.append("StrictHostKeyChecking=" + (options.acceptsNewKeys ? "accept-new" : "yes"))
            if let file = options.knownHosts { settings.append("UserKnownHostsFile=" + Self.path(file)) }
        } else {
            settings += [
                "StrictHostKeyChecking=yes", "UserKnownHostsFile=" + Self.path(own.knownHosts),
                "GlobalKnownHostsFile=/dev/null", "HostKeyAlias=\(Self.alias)", "CheckHostIP=no", "UpdateHostKeys=no",
                "VerifyHostKeyDNS=no",
            ]
        }
        if let key = host.key ?? options.key { settings += ["IdentityFile=" + Self.path(key), "IdentitiesOnly=yes"] }
        if let user = host.ssh.user ?? options.user { settings.append("User=\(user)") }
        if let port = host.ssh.port ?? options.port { settings.append("Port=\(port)") }
        // ProxyJump would pass none of these options on, so the jump host's key would not be pinned.
        if let jump = host.jump.first {
            let inner = RemoteScript.quoting(try arguments(for: jump, files: files))
            settings.append("ProxyCommand=ssh -W '[%h]:%p' " + inner.replacing("%", with: "%%"))
        }
        let configuration = options.config.map { ["-F", $0] } ?? []
        return configuration + settings.flatMap { ["-o", $0] } + ["--", host.ssh.host]
    }

    /// Quotes a path for an option, in which ssh splits words and expands `%`.
    private static func path(_ path: String) -> String {
        "\"" + path.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"").replacing("%", with: "%%") + "\""
    }
}
