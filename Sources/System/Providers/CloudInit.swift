import ClusterModel

/// Generates the cloud-init user data that joins a new machine to the cluster.
package enum CloudInit {
    /// The machine class option for the URL of Godwit's Debian package.
    ///
    /// Without it, Godwit must be preinstalled in the image.
    package static let packageOption = "package"
    /// The machine class option for the SHA-256 of the Debian package, in hexadecimal digits.
    package static let digestOption = "packageSha256"

    /// User data for a machine, which must be kept secret because it contains the private key in `launch.identity`.
    ///
    /// `noticeAddress` is the URL at which the agent polls for spot interruption notices. It is empty for on-demand
    /// machines.
    package static func text(name: String, _ launch: LaunchParameters, noticeAddress: String = "") -> String {
        if let text = launch.userData { return text }
        var settings = ["GODWIT_CLUSTER_JOIN=\(launch.seeds.joined(separator: ","))", "GODWIT_CLUSTER_VOTER=never"]
        if !noticeAddress.isEmpty { settings.append("GODWIT_MACHINES_NOTICE_ADDRESS=\(noticeAddress)") }
        // The package's configuration is that of a worker.
        if launch.isGateway { settings.append("GODWIT_LIMITS_SCHEDULES_JOBS=false") }
        let files = [
            ("/etc/godwit/node.pem", launch.identity, "0600"),
            ("/etc/godwit/machine.env", settings.map { $0 + "\n" }.joined(), "0600"),
            // This file holds no secret, and systemd warns about unit files that are not world-readable.
            (
                "/etc/systemd/system/godwitd.service.d/machine.conf",
                "[Service]\nEnvironmentFile=/etc/godwit/machine.env\n", "0644"
            ),
        ]
        var lines = header(name: name, files: files) + ["runcmd:"]
        if let url = launch.options[packageOption] {
            // Pass the URL and digest as arguments, to prevent shell injection.
            lines.append(command("sh", "-ec", installScript, "install", url, launch.options[digestOption] ?? ""))
        }
        lines += [command("systemctl", "daemon-reload"), command("systemctl", "enable", "--now", "godwitd")]
        return lines.map { $0 + "\n" }.joined()
    }

    /// User data for a machine that root logs in to with `authorizedKey`, and that starts no agent.
    ///
    /// Its ssh server presents the private key `hostKey`, so that the first login can be checked. Jobs can read user
    /// data, so that key must be removed with ``firstHostKeyFiles`` before any runs.
    package static func text(name: String, authorizedKey: String, hostKey: String) -> String {
        let files = [
            (firstHostKeyFiles[0], "HostKey \(firstHostKeyFiles[1])", "0644"), (firstHostKeyFiles[1], hostKey, "0600"),
            (rootLoginFile, "PermitRootLogin prohibit-password", "0644"),
        ]
        let login = ["disable_root: false", "ssh_authorized_keys: [\(jsonString(authorizedKey))]"]
        return (header(name: name, files: files) + login).map { $0 + "\n" }.joined()
    }

    /// The setting and the file that make an ssh server use the host key of its user data.
    package static let firstHostKeyFiles = [
        "/etc/ssh/sshd_config.d/godwit-first-key.conf", "/etc/ssh/godwit-first-key",
    ]

    /// The setting that lets root log in with a key, which some images forbid.
    package static let rootLoginFile = "/etc/ssh/sshd_config.d/00-godwit.conf"

    private static func header(name: String, files: [(path: String, content: String, mode: String)]) -> [String] {
        var lines = ["#cloud-config", "hostname: \(jsonString(name))", "write_files:"]
        for (path, content, mode) in files where !content.isEmpty {
            lines += ["  - path: \(path)", "    permissions: \"\(mode)\"", "    content: |"]
            lines += content.split(separator: "\n").map { "      \($0)" }
        }
        return lines
    }

    private static let installScript = [
        "cd /var/tmp", #"curl -fsSL --retry 5 -o godwit.deb -- "$1""#,
        #"[ -z "$2" ] || echo "$2  godwit.deb" | sha256sum -c"#,
        // Retry, because a new machine's automatic updates hold apt's locks for a while.
        "for try in 1 2 3 4 5 6; do apt-get update && break; sleep 10; done",
        "DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y ./godwit.deb",
        // Packages before 0.5.0 carry no CRIU; with later packages this script does nothing.
        "/usr/lib/godwit/install-criu",
    ].joined(separator: "; ")

    private static func command(_ arguments: String...) -> String {
        "  - [\(arguments.map(jsonString).joined(separator: ", "))]"
    }
}
