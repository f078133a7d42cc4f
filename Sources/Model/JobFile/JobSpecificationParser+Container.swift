import JobModel

// What a job changes of its container.
extension JobSpecificationParser {
    mutating func container(_ root: DocumentMapping) -> ContainerSetup {
        var setup = ContainerSetup()
        if let node = root["hostname"], let text = reader.text(node, path: "hostname") {
            setup.hostname = text
            if !ContainerSetup.isHostname(text) {
                let remedy = "use 1 to 63 letters and digits, with -, _ or . between them"
                reader.report(node.place, "hostname", "'\(text.prefix(80))' cannot be a host name: \(remedy)")
            }
        }
        if root["attended"].flatMap({ reader.flag($0, path: "attended") }) == true { setup.isAttended = true }
        if let node = root["capabilities"], let mapping = reader.mapping(node, path: "capabilities") {
            let added = mapping["add"].map { reader.capabilities($0, path: "capabilities.add") } ?? []
            let dropped = mapping["drop"].map { reader.capabilities($0, path: "capabilities.drop", takesAll: true) }
            setup.addedCapabilities = added.isEmpty ? nil : added
            setup.droppedCapabilities = dropped == [] ? nil : dropped
        }
        if let node = root["stop"], let mapping = reader.mapping(node, path: "stop") {
            setup.stopSignal = mapping["signal"].flatMap { signal($0, "stop.signal") }
            setup.stopGrace = mapping["grace"].flatMap {
                reader.duration($0, path: "stop.grace", in: ContainerSetup.graces)
            }
            setup.stopsAllProcesses = trueOrNil(mapping["allProcesses"], "stop.allProcesses")
            setup.stopsAtTimeLimit = trueOrNil(mapping["atTimeLimit"], "stop.atTimeLimit")
        }
        if let node = root["logFile"], let text = reader.text(node, path: "logFile") {
            setup.logFile = text
            if !text.hasPrefix("/") || text.utf8.count > 4096 || text.unicodeScalars.contains(where: \.isControl) {
                reader.report(node.place, "logFile", "write an absolute path without control characters")
            }
        }
        if let node = root["ulimits"] {
            let limits = pairs(node, "ulimits", example: "ulimits: {nofile: 4096}").compactMap { ulimit($0, $1) }
            setup.ulimits = limits.isEmpty ? nil : limits.sorted { $0.name.rawValue < $1.name.rawValue }
        }
        return setup
    }

    mutating func trueOrNil(_ node: DocumentNode?, _ path: String) -> Bool? {
        node.flatMap { reader.flag($0, path: path) } == true ? true : nil
    }

    private mutating func ulimit(_ key: DocumentKey, _ node: DocumentNode) -> Ulimit? {
        let (path, expected) = ("ulimits.\(key.text)", "a whole number, unlimited, or \"SOFT:HARD\"")
        let word = DocumentNode(content: .scalar(text: key.text, isQuoted: false), place: key.place)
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
            reader.report(node.place, path, "expected \(expected), found '\(text.prefix(80))'")
            return nil
        }
        if soft > hard {
            reader.report(node.place, path, "the soft limit is above the hard one; write \"\(parts[1]):\(parts[0])\"")
        }
        return Ulimit(name, soft: soft, hard: hard)
    }
}
