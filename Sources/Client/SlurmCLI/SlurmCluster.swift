/// The cluster's nodes and queues, as Slurm's commands present them.
package struct SlurmCluster: Sendable {
    /// The partition of jobs without a queue; it has all nodes.
    package static let implicitPartition = "default"
    /// The Slurm release that Godwit's Slurm commands emulate.
    package static let version = "22.05.0"

    /// A node that takes jobs.
    package struct Node: Sendable {
        /// The node's name in Godwit.
        package var name = ""
        /// The host by which other nodes reach it.
        package var address = ""
        /// The vCPUs that it offers to jobs.
        package var cpus = 0
        /// Its total memory.
        package var mebibytes = 0
        /// The number of its GPUs.
        package var gpus = 0
        /// The vCPUs that its jobs have requested.
        package var allocatedCPUs = 0
        /// The memory that its jobs have requested.
        package var allocatedMebibytes = 0
        /// The GPUs that its jobs have requested.
        package var allocatedGPUs = 0
        /// Its measured free memory.
        package var freeMebibytes = 0
        /// Its measured load, in hundredths of a CPU.
        package var load = 0
        /// Whether it is unavailable.
        package var isDown = false
        /// Whether it is closed to new jobs.
        package var isDraining = false
        /// Its labels, as `--constraint` names them.
        package var features: [String] = []

        package init() {}

        var state: (short: String, long: String) {
            if isDown { return ("down*", "down*") }
            if isDraining { return allocatedCPUs > 0 ? ("drng", "draining") : ("drain", "drained") }
            return allocatedCPUs == 0
                ? ("idle", "idle") : allocatedCPUs < cpus ? ("mix", "mixed") : ("alloc", "allocated")
        }

        var isAvailable: Bool { !isDown && !isDraining }
        var reason: String { isDown ? "Not responding" : isDraining ? "Cordoned" : "none" }
        var gres: String { gpus > 0 ? "gpu:\(gpus)" : "(null)" }
        var featureList: String { features.joined(separator: ",").or("(null)") }
        var loadText: String { "\(load / 100)." + String(100 + load % 100).dropFirst() }
    }

    /// A Godwit queue, presented as a Slurm partition.
    package struct Partition: Sendable {
        let name: String
        let nodes: [Node]
        /// Whether this partition is used for jobs that do not request one.
        package var isDefault = false
        /// Whether jobs in this partition may start.
        package var isUp = true
        /// In seconds.
        package var timeLimit: Int?
        /// The accounts that may use the partition.
        ///
        /// An empty list allows all.
        package var accounts: [String] = []

        package init(_ name: String, nodes: [Node]) {
            self.name = name
            self.nodes = nodes.map { (sortKey($0.name), $0) }.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }

    /// Nodes that are kept for some accounts, or for maintenance.
    package struct Reservation: Sendable {
        let name: String
        let start, end: Int
        let nodes, accounts: [String]

        package init(_ name: String, start: Int, end: Int, nodes: [String], accounts: [String]) {
            self.name = name
            self.start = start
            self.end = end
            self.nodes = nodes
            self.accounts = accounts
        }
    }

    let nodes: [Node]
    let partitions: [Partition]
    /// The current and future reservations.
    package var reservations: [Reservation] = []
    /// The counted licences.
    package var licences: [(name: String, total: Int, used: Int)] = []

    /// Adds the implicit partition unless a queue is the default.
    package init(nodes: [Node], queues: [Partition]) {
        var implicit = Partition(Self.implicitPartition, nodes: nodes)
        implicit.isDefault = true
        self.nodes = implicit.nodes
        partitions = queues.contains { $0.isDefault || $0.name == implicit.name } ? queues : [implicit] + queues
    }
}
