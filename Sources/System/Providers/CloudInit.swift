import ClusterModel

/// The text with which cloud-init makes a new machine a node.
package enum CloudInit {
    /// The option of a class that names the URL of Godwit's Debian package; without it the image must have it.
    package static let packageOption = "package"
    /// The option with that package's SHA-256 in hexadecimal digits.
    package static let digestOption = "packageSha256"

    /// User data for a machine; it holds `launch.identity`, so it is a secret.
    ///
    /// `noticeAddress` is where its agent reads that a spot machine is taken back; empty for other machines.
    package static func text(name: String, _ launch: Launch, noticeAddress: String = "") -> String {
        var settings = ["GODWIT_CLUSTER_JOIN=\(launch.seeds.joined(separator: ","))", "GODWIT_CLUSTER_VOTER=never"]
        if !noticeAddress.isEmpty { settings.append("GODWIT_MACHINES_NOTICE_ADDRESS=\(noticeAddress)") }
        let files = [
            ("/etc/godwit/node.pem", launch.identity, "0600"),
            ("/etc/godwit/machine.env", settings.map { $0 + "\n" }.joined(), "0600"),
            // No secret, and systemd warns of a unit file that is not world-readable.
            (
                "/etc/systemd/system/godwitd.service.d/machine.conf",
                "[Service]\nEnvironmentFile=/etc/godwit/machine.env\n", "0644"
            ),
        ]
        var lines = ["#cloud-config", "hostname: \(jsonString(name))", "write_files:"]
        for (path, content, mode) in files where !content.isEmpty {
            lines += ["  - path: \(path)", "    permissions: \"\(mode)\"", "    content: |"]
            lines += content.split(separator: "\n").map { "      \($0)" }
        }
        lines.append("runcmd:")
        if let url = launch.options[packageOption] {
            // As arguments, so that nothing in them is a command.
            lines.append(command("sh", "-ec", installation, "install", url, launch.options[digestOption] ?? ""))
        }
        lines += [command("systemctl", "daemon-reload"), command("systemctl", "enable", "--now", "godwitd")]
        return lines.map { $0 + "\n" }.joined()
    }

    private static let installation = [
        "cd /var/tmp", #"curl -fsSL --retry 5 -o godwit.deb -- "$1""#,
        #"[ -z "$2" ] || echo "$2  godwit.deb" | sha256sum -c"#,
        // A new machine's own updates hold the locks of apt for a while.
        "for try in 1 2 3 4 5 6; do apt-get update && break; sleep 10; done",
        "DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y ./godwit.deb",
        // Packages before 0.5.0 carry no CRIU; with later ones this does nothing.
        "/usr/lib/godwit/install-criu",
    ].joined(separator: "; ")

    private static func command(_ words: String...) -> String {
        "  - [\(words.map(jsonString).joined(separator: ", "))]"
    }
}
