/// The capabilities of capabilities(7), by their names without `CAP_`.
package enum LinuxCapability {
    /// In the order of their numbers.
    package static let all = """
        CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE NET_BIND_SERVICE \
        NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT SYS_PTRACE SYS_PACCT \
        SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE AUDIT_WRITE AUDIT_CONTROL SETFCAP \
        MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ PERFMON BPF CHECKPOINT_RESTORE
        """.split(separator: " ").map(String.init)

    /// The default set of other container engines, minus NET_RAW, which would allow sniffing the node's network.
    package static let standard = [
        "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP",
        "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
    ]

    /// The key of the label that lists the capabilities which a node allows.
    package static let labelKey = "godwit-capabilities"

    /// The node label that lists these capabilities as allowed, or no label if `names` is empty.
    package static func labels(allowing names: [String]) -> [Label] {
        names.isEmpty ? [] : [.init(key: labelKey, value: names.joined(separator: ","))]
    }

    /// Normalises a name such as `cap_ipc_lock` to `IPC_LOCK`; nil if it is unknown.
    package static func name(_ text: String) -> String? {
        let name = String(text.uppercased().trimmingPrefix("CAP_"))
        return all.contains(name) ? name : nil
    }

    /// The names that are not in the default set.
    package static func beyondDefaults(_ names: [String]) -> [String] { names.filter { !standard.contains($0) } }
}

extension DocumentReader {
    /// Reads capability names from a list or comma-separated text, and sorts them.
    ///
    /// `ALL` is valid only with `allowsAll`.
    package mutating func capabilities(_ node: DocumentNode, path: String, allowsAll: Bool = false) -> [String] {
        var elements = [node]
        if case .sequence(let nodes) = node.content { elements = nodes }
        var names: Set<String> = []
        for element in elements {
            let text = text(element, path: path, expected: "capabilities such as [IPC_LOCK]") ?? ""
            // A list from a flag or an environment variable still has its brackets.
            for word in text.split(whereSeparator: ", []".contains).map({ $0.uppercased() }) {
                guard let name = allowsAll && word == "ALL" ? word : LinuxCapability.name(word) else {
                    let closest = closestText(to: String(word.trimmingPrefix("CAP_")), among: LinuxCapability.all)
                    let remedy = closest.map { "did you mean '\($0)'?" } ?? "name each as capabilities(7) does"
                    report(element.position, path, "'\(word.prefix(40))' is not a Linux capability; \(remedy)")
                    return []
                }
                names.insert(name)
            }
        }
        return names.sorted()
    }
}
