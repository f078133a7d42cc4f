package import ClusterModel

extension LocalProvider {
    /// The allowed keys of the provider's configuration file.
    package static let keys = ["kind", "folder", "subnet", "range", "bridge", "program", "settings"]

    /// Reads settings whose keys were checked against ``keys``; returns nil after reporting a problem to `reader`.
    ///
    /// Without `defaultFolder` the settings must contain `folder`.
    package init?(_ settings: DocumentMapping, reader: inout DocumentReader, defaultFolder: String? = nil) {
        let problemCount = reader.problems.count
        let example = defaultFolder == nil ? "/var/lib/godwit-local" : nil
        let folder = reader.absolutePath("folder", of: settings, example: example) ?? defaultFolder
        func read<Value>(_ key: String, _ expected: String, _ parse: (String) -> Value?) -> Value? {
            settings[key].flatMap { reader.value($0, path: settings.path(key), expected: expected, parse) }
        }
        let subnet =
            read("subnet", "an IPv4 network from /8 to /30, such as \(Self.defaultSubnet)") {
                IPv4Prefix($0).flatMap { (8...30).contains($0.length) && $0.address.isUnicastHost ? $0 : nil }
            } ?? Self.defaultSubnet
        let range = read("range", "FIRST-LAST within \(subnet)") {
            IPv4Range($0).flatMap { subnet.contains($0.first) && subnet.contains($0.last) ? $0 : nil }
        }
        let bridge = read("bridge", "the name of an interface, such as br0") { name in
            let isValid = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
            return isValid && (1...15).contains(name.count) ? name : nil
        }
        if let bridge, settings["subnet"] == nil {
            reader.report(
                settings.position,
                settings.path("subnet"),
                "is missing; write the network that \(bridge) is in"
            )
        }
        let program = reader.program("program", of: settings) ?? Self.ownProgram
        let agentSettings = reader.agentSettings(of: settings, except: LocalMachine.reservedSettings)
        guard let folder, reader.problems.count == problemCount else { return nil }
        self.init(
            folder: folder,
            subnet: subnet,
            range: range,
            bridge: bridge,
            program: program,
            settings: agentSettings
        )
    }
}
