import JobModel

/// Machines of one kind, as a template describes them.
struct MachineGroup {
    var name: String
    let line: Int
    var count = 1
    var isFrontEnd = false
    var isWorker = false
    var isPublic = false
    /// Whether the number of machines follows the load.
    var isElastic = false
    var minimum = 0
    /// Nil if the template sets no limit.
    var maximum: Int?
    var spare = 0
    var idleSeconds: Int?
    var suspends = false
    var cpus: Double?
    /// In bytes.
    var memory: Double?
    var gpus = 0
    var gpuModel: Field?
    var labels: [(String, DocumentNode)] = []
    var image: Field?
    var type: Field?
    /// The size of the system disk.
    var disk: (bytes: Double, field: Field)?
    /// The field that asks for spot instances.
    var spot: Field?
    var price: Field?
    /// The name by which RADL's `deploy` chooses a cloud.
    var cloudName: String?

    var position: SourcePosition { SourcePosition(line: line, column: 1) }

    /// Whether the machines are a machine class rather than permanent nodes.
    var isClass: Bool { !isFrontEnd && (isWorker || isElastic) }
}

/// What TOSCA and RADL both say about a cluster.
struct Topology {
    var groups: [MachineGroup] = []
    /// The range of the private network.
    private(set) var network: DocumentNode?
    /// The networks to which the template restricts ssh.
    private(set) var sshSources: [DocumentNode] = []
    private var privateNetworkCount = 0

    mutating func addPrivateNetwork(line: Int, name: String, range: Field?, draft: Draft) {
        privateNetworkCount += 1
        if privateNetworkCount > 1 {
            range?.markHandled()
            return draft.remark(line, name, .network, RemarkText.oneNetwork)
        }
        guard let range, let text = range.text else { return }
        // Infrastructure Manager chooses the parts that are written as `*`.
        guard !text.contains("*") else { return range.remark(nil, "the site gets the default range") }
        network = .text(text, at: range.position)
    }

    /// Reads a rule that opens a port, or a range `FIRST:LAST`, of a public address.
    mutating func open(_ ports: String, transport: String, from source: String?, for field: Field) {
        let bounds = ports.parts(between: ":").compactMap(nonNegativeInteger)
        let isTCP = transport.lowercased() == "tcp"
        if isTCP, let first = bounds.first, let last = bounds.last, first <= 22, last >= 22, let source,
            source != "0.0.0.0/0", !sshSources.contains(where: { $0.scalar == source })
        {
            sshSources.append(.text(source, at: field.position))
        }
        guard !isTCP || bounds != [22] else { return field.markHandled() }
        field.remark(.ports, "the cloud's firewall does not open port \(ports.prefix(20))/\(transport.prefix(10))")
    }

    /// Remarks on a distribution for which Godwit has no tested package.
    static func check(distribution field: Field) {
        guard let name = field.text, name.lowercased() != "debian" else { return }
        field.remark(.software, "the machines need an image of Debian 12 or 13; containers can use any distribution")
    }
}
