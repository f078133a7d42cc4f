import JobModel

extension ValueFormat<[String]> {
    static let aliases = Self(read: { $0.aliases($1, $2) }, write: { .texts($0) })
}

extension ValueFormat<[PortAlias]> {
    static let portAliases = Self(
        read: { $0.portAliases($1, $2) },
        write: { .list($0.map { .mapping([("port", .plain("\($0.port)")), ("to", .plain("\($0.target)"))]) }) }
    )
}

extension JobSpecificationParser {
    fileprivate mutating func aliases(_ node: DocumentNode, _ path: String) -> [String] {
        var names: [String] = []
        for (index, element) in aliasList(node, path, example: "[db, postgres]").enumerated() {
            let path = "\(path)[\(index)]"
            guard let name = reader.text(element, path: path, expected: "a name") else { continue }
            if !ServiceSettings.isAlias(name) {
                reader.report(element.position, path, "write 1 to 63 of a-z, 0-9, - and _, such as my-db")
            } else if !names.contains(name) {
                names.append(name)
            }
        }
        return names
    }

    fileprivate mutating func portAliases(_ node: DocumentNode, _ path: String) -> [PortAlias] {
        var ports: [PortAlias] = []
        for (index, element) in aliasList(node, path, example: "[{port: 80, to: 8080}]").enumerated() {
            guard let mapping = reader.mapping(element, path: "\(path)[\(index)]") else { continue }
            guard let from = mapping["port"], let to = mapping["to"] else {
                reader.report(mapping.position, mapping.path, "write both port and to, as in {port: 80, to: 8080}")
                continue
            }
            let port = reader.integer(from, path: mapping.path("port"), in: Self.portRange)
            guard let target = reader.integer(to, path: mapping.path("to"), in: Self.portRange), let port else {
                continue
            }
            if ports.contains(where: { $0.port == port }) {
                reader.report(from.position, mapping.path("port"), "port \(port) occurs twice; keep one of them")
            }
            ports.append(PortAlias(port: port, target: target))
        }
        return ports
    }

    private mutating func aliasList(_ node: DocumentNode, _ path: String, example: String) -> [DocumentNode] {
        let elements = reader.list(node, path: path, expected: "a list such as \(example)") ?? []
        guard elements.count > ServiceSettings.aliasLimit else { return elements }
        reader.report(node.position, path, "write at most \(ServiceSettings.aliasLimit) entries")
        return []
    }
}
