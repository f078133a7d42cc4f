import JobModel

// The keys that set up a job's container.
extension JobSpecificationParser {
    mutating func hostname(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path) else { return nil }
        if !ContainerSetup.isHostname(text) {
            let remedy = "use 1 to 63 letters and digits, with -, _ or . between them"
            reader.report(node.position, path, "'\(text.prefix(80))' cannot be a host name: \(remedy)")
        }
        return text
    }

    mutating func capabilities(_ node: DocumentNode, _ path: String, allowsAll: Bool) -> [String] {
        let names = reader.capabilities(node, path: path, allowsAll: allowsAll)
        return names
    }

    mutating func logFile(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path) else { return nil }
        if !text.hasPrefix("/") || text.utf8.count > 4096 || text.unicodeScalars.contains(where: \.isControl) {
            reader.report(node.position, path, "write an absolute path without control characters")
        }
        return text
    }

    mutating func ulimits(_ node: DocumentNode) -> [Ulimit] {
        let limits = pairs(node, "ulimits", example: "ulimits: {nofile: 4096}").compactMap { ulimit($0, $1) }
        return limits.sorted { $0.name.rawValue < $1.name.rawValue }
    }

    private mutating func ulimit(_ key: DocumentKey, _ node: DocumentNode) -> Ulimit? {
        let path = "ulimits.\(key.text)"
        let expected = "a whole number, unlimited, or \"SOFT:HARD\""
        let word = DocumentNode(content: .scalar(text: key.text, isQuoted: false), position: key.position)
        guard let name: Ulimit.Name = reader.choice(word, path: path),
            let text = reader.text(node, path: path, expected: expected)
        else { return nil }
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        let values = parts.compactMap { part -> Int64? in
            if part == "unlimited" || part == "-1" { return Ulimit.unlimited }
            let value = Int64(part) ?? (name.countsBytes ? (try? ByteCount(text: part))?.rawValue : nil)
            return value.flatMap { $0 < 0 ? nil : $0 }
        }
        guard values.count == parts.count, let soft = values.first, let hard = values.last else {
            reader.report(node.position, path, "expected \(expected), found '\(text.prefix(80))'")
            return nil
        }
        if soft > hard {
            reader.report(
                node.position,
                path,
                "the soft limit is above the hard one; write \"\(parts[1]):\(parts[0])\""
            )
        }
        return Ulimit(name, soft: soft, hard: hard)
    }
}
