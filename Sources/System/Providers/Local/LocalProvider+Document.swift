package import ClusterModel

extension LocalProvider {
    /// The keys of its file, for ``DocumentReader``.
    package static let keys = ["kind", "folder", "subnet", "range", "bridge", "program", "settings"]

    /// Reads a mapping that was opened with ``keys``; nil when it has told the reader of a problem.
    ///
    /// Without `defaultFolder` the file must name a folder.
    package init?(_ settings: DocumentMapping, reader: inout DocumentReader, defaultFolder: String? = nil) {
        let problemCount = reader.problems.count
        let example = defaultFolder == nil ? "/var/lib/godwit-local" : nil
        let folder = reader.absolutePath("folder", of: settings, example: example) ?? defaultFolder
        func read<Value>(_ key: String, _ expected: String, _ parse: (String) -> Value?) -> Value? {
            settings[key].flatMap { reader.value($0, path: settings.path(key), expected: expected, parse) }
        }
        let subnet =
            read("subnet", "an IPv4 network from /8 to /30, such as \(Self.defaultSubnet)") {
                IPv4Prefix($0).flatMap { (8...30).contains($0.length) && $0.address.isForInterfaces ? $0 : nil }
            } ?? Self.defaultSubnet
        let range = read("range", "FIRST-LAST within \(subnet)") {
            IPv4Range($0).flatMap { subnet.contains($0.first) && subnet.contains($0.last) ? $0 : nil }
        }
        let bridge = read("bridge", "the name of an interface, such as br0") { name in
            let isPlain = name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
            return isPlain && (1...15).contains(name.count) ? name : nil
        }
        if let bridge, settings["subnet"] == nil {
            reader.report(settings.place, settings.path("subnet"), "is missing; write the network that \(bridge) is in")
        }
        let program = reader.program("program", of: settings) ?? Self.ownProgram
        let words = Self.agentSettings(of: settings, reader: &reader)
        guard let folder, reader.problems.count == problemCount else { return nil }
        self.init(folder: folder, subnet: subnet, range: range, bridge: bridge, program: program, settings: words)
    }

    private static func agentSettings(of settings: DocumentMapping, reader: inout DocumentReader) -> [String] {
        let path = settings.path("settings")
        let nodes = settings["settings"].flatMap {
            reader.list($0, path: path, expected: "a list of section.key=value")
        }
        return (nodes ?? []).enumerated().compactMap { index, node in
            let path = "\(path)[\(index)]"
            return reader.value(node, path: path, expected: "section.key=value, such as log.level=debug") { word in
                word.contains("=") && word.prefix { $0 != "=" }.split(separator: ".").count == 2 ? word : nil
            }
            .flatMap { word in
                let key = String(word.prefix { $0 != "=" })
                guard LocalMachine.ownSettings.contains(key) else { return word }
                reader.report(node.place, path, "the provider sets \(key) for each machine; remove it")
                return nil
            }
        }
    }
}

extension DocumentReader {
    fileprivate mutating func value<Value>(
        _ node: DocumentNode,
        path: String,
        expected: String,
        _ parse: (String) -> Value?
    ) -> Value? {
        guard let text = text(node, path: path, expected: expected) else { return nil }
        if let value = parse(text) { return value }
        report(node.place, path, "expected \(expected), found '\(text)'")
        return nil
    }
}
