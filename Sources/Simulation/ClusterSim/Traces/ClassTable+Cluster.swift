import JobModel

// Imports the nodes and machine classes of a real cluster.
extension ClassTable {
    /// Imports a cluster's machine classes, and groups its permanent nodes by size into additional classes.
    ///
    /// The additional classes are named `own`, `own-2` and so on, and are described in the returned notes.
    package static func of(_ cluster: some ClusterSource) throws -> (table: ClassTable, notes: [String]) {
        let scale: CLIOutput.Scale = try cluster.query("scale", "status")
        let classes = scale.classes ?? []
        let machines = Set((scale.machines ?? []).map(\.name))
        let permanentNodes = try cluster.nodes().filter {
            $0.role != "gateway" && !["draining", "lost", "left"].contains($0.state) && $0.capacityVcpus ?? 0 > 0
                && !machines.contains($0.name)
        }
        // Identical machines report slightly different memory, depending on what their kernels reserve.
        let nodesByShape = Dictionary(grouping: permanentNodes.sorted { $0.name < $1.name }) {
            [$0.capacityVcpus, (($0.memoryBytes?.value ?? 0) / 0x1p30).rounded(), Double($0.gpus?.count ?? 0)]
        }
        var rows = [TextTable.Row]()
        var notes = [String]()
        var number = 0
        for nodes in nodesByShape.values.sorted(by: { $0[0].name < $1[0].name }) {
            var name: String
            repeat {
                number += 1
                name = number == 1 ? "own" : "own-\(number)"
            } while classes.contains { $0.name == name }
            let count = Double(nodes.count)
            let cpus = nodes[0].capacityVcpus ?? 0
            var cells: [String: Double?] = [
                "cpus": cpus, "memory": nodes.compactMap { $0.memoryBytes?.value }.min(),
                "gpus": Double(nodes[0].gpus?.count ?? 0), "minimum": count, "maximum": count, "boot": 0,
            ]
            cells["gpu_memory"] = nodes[0].gpus?.compactMap { $0.memoryBytes?.value }.filter { $0 >= 0x1p20 }.min()
            rows.append(row(name, cells))
            notes.append("Nodes of the class \(name): \(nodes.count), such as \(nodes[0].name).")
        }
        rows += classes.map(row)
        guard (1...100).contains(rows.count) else {
            throw TableProblem("The cluster has \(rows.count) kinds of nodes; give 1 to 100 of them with --classes.")
        }
        return (ClassTable(rows: rows), notes)
    }

    private static func row(_ listedClass: CLIOutput.Class) -> TextTable.Row {
        let boot = listedClass.timedBootSeconds ?? listedClass.bootSeconds ?? 0
        let maximum = listedClass.maximum ?? 0
        var cells: [String: Double?] = [
            "cpus": listedClass.vcpus, "memory": listedClass.memoryBytes, "gpus": listedClass.gpus, "maximum": maximum,
            "boot": boot,
            "spare_cpus": listedClass.spareVcpus, "idle": listedClass.idleSeconds, "pause": listedClass.pauseSeconds,
            "price": listedClass.price,
            "shutdown_limit": listedClass.shutdownLimitSeconds, "budget_day": listedClass.dayBudget,
            "budget_month": listedClass.monthBudget,
        ]
        cells["minimum"] = min(listedClass.minimum ?? 0, maximum)
        cells["spare"] = min(listedClass.spare ?? 0, maximum)
        if let bytes = listedClass.gpuMemoryBytes, bytes >= 0x1p20 { cells["gpu_memory"] = bytes }
        if listedClass.suspends == true { cells["wake"] = listedClass.timedWakeSeconds ?? boot }
        // Leave a default boot timeout unset, so that it follows a changed boot time.
        if listedClass.bootLimitSeconds != max(600, 3 * (listedClass.bootSeconds ?? 0)) {
            cells["boot_limit"] = listedClass.bootLimitSeconds
        }
        return row(listedClass.name, cells)
    }

    private static func row(_ name: String, _ cells: [String: Double?]) -> TextTable.Row {
        var row = TextTable.Row(location: "class \(name)", columns: ["class": 0], cells: [name])
        for case (let column, let value?) in cells {
            row.columns[column] = row.cells.count
            row.cells.append(value.documentText)
        }
        return row
    }
}
