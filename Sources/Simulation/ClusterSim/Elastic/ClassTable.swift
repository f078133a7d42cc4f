import JobModel
package import Elasticity
import Queueing

/// A machine class's settings, and the behaviour of its simulated provider.
package struct SimulatedClass: Sendable, Equatable {
    package var settings: MachineClass
    /// The number of machines that are on at the start, if more than the minimum.
    package var initialCount = 0
    /// The maximum deviation from the configured boot time, in seconds.
    package var bootJitter = 0.0
    /// The seconds from a stop order until billing ends.
    package var shutdownSeconds = 0.0
    /// The provider refuses machines beyond this number.
    package var quota = Int.max
    /// The fraction of started machines that never join the cluster, and also of stop requests that are lost.
    package var failureRate = 0.0
    /// The mean seconds until a machine fails, or nil if none does.
    package var lifetime: Double?

    package init(_ settings: MachineClass) { self.settings = settings }
}

/// The machine classes (node pools) of a cluster, from a table with one row per class.
package struct ClassTable: Sendable {
    /// The columns and their meanings; the first four are required.
    package static let columns: [(name: String, meaning: String)] = [
        ("class", "a name of letters, digits, - and _"),
        ("cpus", "vCPUs of a machine"),
        ("maximum", "the maximum number of machines"),
        ("boot", "time until a machine takes jobs, such as 90s or 10m"),
        ("memory", "such as 64GiB; default: no limit"),
        ("gpus", "default: 0"),
        ("gpu_memory", "of each GPU, such as 80GiB; needed for shares"),
        ("price", "per machine and hour"),
        ("minimum", "machines that are always on"),
        ("spare", "machines kept on beyond what the jobs need"),
        ("spare_cpus", "the same in vCPUs"),
        ("idle", "idle timeout; default: boot or wake, or 1m"),
        ("wake", "resume time; if set, machines are suspended, not destroyed"),
        ("boot_limit", "boot timeout; default: 3 times boot, or 10m"),
        ("shutdown_limit", "time until a stop request is retried; default: 5m"),
        ("pause", "backoff after a failure; doubles up to 15m; default: 30s"),
        ("budget_day", "for all machines of the class"),
        ("budget_month", "the same for 30 days"),
        ("on", "machines that are on at the beginning"),
        ("spread", "maximum random deviation from the boot time"),
        ("shutdown", "how long stopping takes"),
        ("quota", "the provider's limit on the number of machines"),
        ("failures", "the fraction of requests that fail silently, 0 to 0.99"),
        ("lifetime", "mean time until a machine fails and loses its jobs"),
    ]
    /// The most machines in all classes together.
    package static let machineLimit = 100_000

    private var rows: [TextTable.Row] = []

    init(rows: [TextTable.Row]) { self.rows = rows }

    /// Parses the table; ``classes()`` validates its cells.
    package init(text: String) throws(TableProblem) {
        guard let table = TextTable(text, isHeader: { $0.contains("class") }) else {
            throw TableProblem("no line names the columns; begin with class,cpus,maximum,boot.")
        }
        for column in table.columns where !["", "note", "notes", "comment", "remarks"].contains(column) {
            try Self.requireColumn(column)
        }
        try table.forEachRow { rows.append($0) }
        guard (1...100).contains(rows.count) else { throw TableProblem("write 1 to 100 classes below the header.") }
    }

    /// Changes one cell: `CLASS.COLUMN=VALUE`; `*` is every class, and `+2` adds to a count.
    package mutating func set(_ change: String) throws(TableProblem) {
        let sides = change.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        let keyParts = sides[0].split(separator: ".").map(String.init)
        guard sides.count == 2, keyParts.count == 2 else {
            throw TableProblem("'\(change)' is not a valid override; write it like large.maximum=4.")
        }
        try Self.requireColumn(keyParts[1])
        let matchingRows = rows.indices.filter { keyParts[0] == "*" || rows[$0]["class"] == keyParts[0] }
        guard !matchingRows.isEmpty else {
            let names = rows.compactMap { $0["class"] }.joined(separator: ", ")
            throw TableProblem("'\(change)' names no class; there are \(names).")
        }
        for row in matchingRows {
            var text = String(sides[1])
            if text.hasPrefix("+"), let increment = Double(text), let old = Double(rows[row][keyParts[1]] ?? "0") {
                text = (old + increment).documentText
            }
            rows[row].columns[keyParts[1]] = rows[row].cells.count
            rows[row].cells.append(text)
            rows[row].location += " with \(change)"
        }
    }

    /// Validates and returns the classes, in table order.
    package func classes() throws(TableProblem) -> [SimulatedClass] {
        var classes: [SimulatedClass] = []
        for row in rows {
            let new = try Self.simulatedClass(Self.settings(row), row)
            guard !classes.contains(where: { $0.settings.name == new.settings.name }) else {
                throw row.problem("class", "\(new.settings.name) is defined twice; give it another name")
            }
            classes.append(new)
            guard classes.reduce(0, { $0 + $1.settings.maximum }) <= Self.machineLimit else {
                throw row.problem(
                    "maximum",
                    "all classes together have \(Self.machineLimit) machines at most; lower it"
                )
            }
        }
        return classes
    }

    private static func requireColumn(_ column: String) throws(TableProblem) {
        let names = columns.map(\.name)
        guard !names.contains(column) else { return }
        let remedy = closestText(to: column, among: names).map { "write \($0)" }
        throw TableProblem(
            "a class has no column '\(column)'; \(remedy ?? "there are " + names.joined(separator: ", "))."
        )
    }

    private static func settings(_ row: TextTable.Row) throws(TableProblem) -> MachineClass {
        guard let name = row["class"], name != "any", name.count <= 63,
            name.allSatisfy({ $0.isLetter || $0.isNumber || $0 == "-" || $0 == "_" })
        else { throw row.problem("class", "write up to 63 letters, digits, - and _, other than 'any'") }
        guard let cpus = try row.number("cpus", in: 0.001...1e6) else { throw row.missing("cpus") }
        guard let maximum = try row.count("maximum", limit: machineLimit) else { throw row.missing("maximum") }
        guard let boot = try row.seconds("boot") else { throw row.missing("boot") }
        // 0x1p20 bytes are 1 MiB. 0x1p44 bytes are 16 TiB, which stands for unlimited memory.
        if let memoryText = row["memory"], Double(memoryText).map({ $0 < 0x1p20 }) == true {
            throw row.problem("memory", "'\(memoryText)' has no unit; write \(memoryText)GiB or \(memoryText)MiB")
        }
        let bytes = try row.number("memory", in: 1...0x1p44) { Double(try ByteCount(text: $0).rawValue) } ?? 0x1p44
        let capacity = ResourceVector(
            milliCPUs: Int64((cpus * 1000).rounded()),
            memoryBytes: Int64(bytes),
            gpus: Int64(try row.count("gpus", limit: 1024) ?? 0) * GPURequest.unitsPerDevice,
            // Matches an agent's `limits.containers`.
            jobs: 1000
        )
        var settings = MachineClass(name: name, capacity: capacity, maximum: maximum, bootSeconds: boot)
        let gpuBytes = try row.number("gpu_memory", in: 0x1p20...0x1p44) { Double(try ByteCount(text: $0).rawValue) }
        settings.gpuMemory = gpuBytes.map { ByteCount(rawValue: Int64($0)) }
        settings.minimum = try row.count("minimum", limit: maximum) ?? 0
        settings.spareMachines = try row.count("spare", limit: maximum) ?? 0
        settings.spareMilliCPUs = Int64(try row.number("spare_cpus", in: 0...1e9).map { $0 * 1000 } ?? 0)
        settings.idleTimeout = try row.seconds("idle")
        settings.wakeSeconds = try row.seconds("wake")
        settings.bootTimeout = try row.seconds("boot_limit", minimum: 1)
        settings.shutdownTimeout = try row.seconds("shutdown_limit", minimum: 1) ?? settings.shutdownTimeout
        settings.initialBackoff = try row.seconds("pause", minimum: 1) ?? settings.initialBackoff
        settings.price = try row.number("price", in: 0...1e9) ?? 0
        for (column, days) in [("budget_day", 1.0), ("budget_month", 30)] {
            guard let amount = try row.number(column, in: 0...1e12) else { continue }
            settings.budgets.append(Budget(amount: amount, period: days * 86400))
        }
        return settings
    }

    private static func simulatedClass(
        _ settings: MachineClass,
        _ row: TextTable.Row
    ) throws(TableProblem) -> SimulatedClass {
        var simulated = SimulatedClass(settings)
        simulated.initialCount = try row.count("on", limit: settings.maximum) ?? 0
        simulated.bootJitter = try row.seconds("spread") ?? 0
        simulated.shutdownSeconds = try row.seconds("shutdown") ?? 0
        simulated.quota = try row.count("quota", limit: machineLimit) ?? .max
        simulated.failureRate = try row.number("failures", in: 0...0.99) ?? 0
        simulated.lifetime = try row.seconds("lifetime", minimum: 1)
        return simulated
    }
}
