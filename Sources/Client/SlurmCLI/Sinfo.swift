/// Parses the command line of `sinfo` and formats its output.
package struct Sinfo {
    /// The nodes that are summarized in one output line.
    private struct Group {
        let partition: SlurmCluster.Partition
        var nodes: [SlurmCluster.Node]

        /// A value that all nodes of the group share.
        func commonValue(_ value: (SlurmCluster.Node) -> String) -> String { nodes.first.map(value) ?? "n/a" }

        /// Counts nodes or CPUs as allocated, idle, other and total; `total` returns the amount that one node has.
        func counts(total: (SlurmCluster.Node) -> Int) -> [String] {
            let allocated = nodes.reduce(0) { $0 + min(total($1), $1.allocatedCPUs) }
            let idle = nodes.filter(\.isAvailable).reduce(0) { $0 + max(0, total($1) - $1.allocatedCPUs) }
            let all = nodes.map(total).reduce(0, +)
            return [allocated, idle, all - allocated - idle, all].map { "\($0)" }
        }
    }

    private static let optionTable = """
        all|a clusters|M= dead|d exact|e format|o= Format|O= list-reasons|R local long|l Node|N nodes|n= noheader|h \
        partition|p= responding|r sort|S= states|t= summarize|s
        """
    /// The columns that aggregate over nodes.
    ///
    /// Nodes share an output line if all their other columns are equal.
    private static let aggregateColumns: Set<Character?> = ["A", "C", "D", "F", "N"]

    /// The help text that lists the options and format fields.
    package static var help: [String] { SlurmArguments.help(optionTable) + ColumnFormat.help(columns) }

    private let arguments: SlurmArguments
    private let clock: SlurmClock
    private let format: ColumnFormat<Group>
    private let names: Set<String>

    /// Reads the command line.
    package init(_ words: [String], caller: SlurmCaller) throws(SlurmError) {
        let arguments = try SlurmArguments(words, table: Self.optionTable)
        try caller.requireCluster(among: arguments["clusters"])
        let isLong = arguments.has("long")
        let defaultFormat =
            if arguments.has("summarize") {
                "%#P %.5a %.10l %.16F %N"
            } else if arguments.has("Node") {
                isLong ? "%#N  %.6D %.#P %.11T %4c %.8z %.6m %.8d %.6w %.8f %20E" : "%#N  %.6D %.#P %6t"
            } else if arguments.has("list-reasons") {
                "%20E %9u %19H %N"
            } else if isLong {
                "%#P %.5a %.10l %.10s %.4r %.8h %.10g %.6D %.11T %N"
            } else {
                caller.environment("SINFO_FORMAT") ?? "%#P %.5a %.10l %.6D %.6t %N"
            }
        format = try ColumnFormat(
            short: arguments["format"] ?? defaultFormat,
            long: arguments["Format"],
            among: Self.columns
        )
        self.arguments = arguments
        clock = caller.clock
        names = Set(try caller.nodes(in: arguments["nodes"]))
    }

    /// The output for a cluster.
    package func lines(_ cluster: SlurmCluster) throws(SlurmError) -> [String] {
        let requestedPartitions = arguments.list("partition")
        let isByNode = arguments.has("Node")
        let keys = format.columns.filter { !Self.aggregateColumns.contains($0.letter) }
        let showsEmpty = !isByNode && keys.contains { $0.header == "PARTITION" }
        var groups = [Group]()
        var groupIndices = [[String]: Int]()
        var seen = Set<[String]>()
        for partition in cluster.partitions
        where requestedPartitions.isEmpty || requestedPartitions.contains(partition.name) {
            let nodes = partition.nodes.filter(selects)
            if nodes.isEmpty, showsEmpty { groups.append(Group(partition: partition, nodes: [])) }
            for node in nodes {
                let single = Group(partition: partition, nodes: [node])
                let key = isByNode ? [partition.name, node.name] : keys.map { $0.value(single) }
                guard seen.insert(key + [node.name]).inserted else { continue }
                if let groupIndex = groupIndices[key] {
                    groups[groupIndex].nodes.append(node)
                } else {
                    groupIndices[key] = groups.count
                    groups.append(single)
                }
            }
        }
        groups = try ColumnFormat.sorted(groups, by: arguments["sort"] ?? (isByNode ? "N" : ""), among: Self.columns)
        let hasHeader = !arguments.has("noheader")
        return (hasHeader && arguments.has("long") ? [clock.heading] : []) + format.lines(groups, hasHeader: hasHeader)
    }

    private func selects(_ node: SlurmCluster.Node) -> Bool {
        let states = arguments.list("states").map { $0.lowercased() }
        let hasState = states.contains { $0 == "all" || $0 == node.state.short || node.state.long.hasPrefix($0) }
        return (states.isEmpty || hasState) && (names.isEmpty || names.contains(node.name))
            && !arguments.has(node.isDown ? "responding" : "dead")
            && !(arguments.has("list-reasons") && node.isAvailable)
    }

    private static var columns: [Column<Group>] {
        typealias Field = Column<Group>
        return [
            Field("a", "available", "AVAIL") { $0.partition.isUp ? "up" : "down" },
            Field("A", "nodeai", "NODES(A/I)") { $0.counts { _ in 1 }.prefix(2).joined(separator: "/") },
            Field("b", "features_act", "ACTIVE_FEATURES") { $0.commonValue(\.featureList) },
            Field("c", "cpus", "CPUS") { $0.commonValue(\.cpus.description) },
            Field("C", "cpusstate", "CPUS(A/I/O/T)") { $0.counts(total: \.cpus).joined(separator: "/") },
            Field("d", "disk", "TMP_DISK") { _ in "0" },
            Field("D", "nodes", "NODES") { "\($0.nodes.count)" },
            Field("e", "freemem", "FREE_MEM") { $0.commonValue(\.freeMebibytes.description) },
            Field("E", "reason", "REASON") { $0.commonValue(\.reason) },
            Field("f", "features", "AVAIL_FEATURES") { $0.commonValue(\.featureList) },
            Field("F", "nodeaiot", "NODES(A/I/O/T)") { $0.counts { _ in 1 }.joined(separator: "/") },
            Field("g", "groups", "GROUPS") { _ in "all" },
            Field("G", "gres", "GRES") { $0.commonValue(\.gres) },
            Field("h", "oversubscribe", "OVERSUBSCRIBE") { _ in "NO" },
            Field("H", "timestamp", "TIMESTAMP") { _ in "Unknown" },
            Field("I", "priorityjobfactor", "PRIO_JOB_FACTOR") { _ in "1" },
            Field("l", "time", "TIMELIMIT") { $0.partition.timeLimit.map(shortDuration) ?? "infinite" },
            Field("L", "defaulttime", "DEFAULTTIME") { _ in "n/a" },
            Field("m", "memory", "MEMORY") { $0.commonValue(\.mebibytes.description) },
            Field("n", "nodehost", "HOSTNAMES") { $0.commonValue(\.name) },
            Field("N", "nodelist", "NODELIST") { HostList.compress($0.nodes.map(\.name)) },
            Field("o", "nodeaddr", "NODE_ADDR") { $0.commonValue(\.address) },
            Field("O", "cpusload", "CPU_LOAD") { $0.commonValue(\.loadText) },
            Field("p", "prioritytier", "PRIO_TIER") { _ in "1" },
            Field("P", "partition", "PARTITION") { $0.partition.name + ($0.partition.isDefault ? "*" : "") },
            Field("r", "root", "ROOT") { _ in "no" },
            Field("R", "partitionname", "PARTITION", \.partition.name),
            Field("s", "size", "JOB_SIZE") { _ in "1-infinite" },
            Field("t", "statecompact", "STATE") { $0.commonValue(\.state.short) },
            Field("T", "statelong", "STATE") { $0.commonValue(\.state.long) },
            Field("u", "user", "USER") { _ in "Unknown" },
            Field("w", "weight", "WEIGHT") { _ in "1" },
            Field("z", "socketcorethread", "S:C:T") { $0.commonValue { "\($0.cpus):1:1" } },
            Field(nil, "allocmem", "ALLOCMEM") { $0.commonValue(\.allocatedMebibytes.description) },
            Field(nil, "gresused", "GRES_USED") {
                $0.commonValue { $0.gpus > 0 ? "gpu:\($0.allocatedGPUs)" : "(null)" }
            },
        ]
    }
}
