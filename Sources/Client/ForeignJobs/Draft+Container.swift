import JobModel

// Container settings that several formats take from Docker.
extension Draft {
    func setHostname(_ text: String, from field: Field) {
        if ContainerSetup.isHostname(text) {
            set("hostname", .text(text, at: field.position))
        } else if !text.isEmpty {
            field.remark(.network, "it cannot be a host name here; the container has the job's name")
        }
    }

    func setSharedMemory(_ text: String?, from field: Field) {
        guard let bytes = text.flatMap({ binaryBytes($0, unit: 1) }) ?? field.reportInvalid("a size such as 512m"),
            bytes > 0
        else { return }
        set("resources.sharedMemory", .memory(bytes, at: field.position))
    }

    func setStopGrace(_ grace: Duration?, from field: Field) {
        guard let grace = grace ?? field.reportInvalid("a duration") else { return }
        let maximumGrace = ContainerSetup.gracePeriodRange.upperBound
        if grace > maximumGrace { field.remark(.signal, "the grace period is at most \(maximumGrace.documentText)") }
        set("stop.grace", .unquoted(min(grace, maximumGrace).documentText, at: field.position))
    }

    /// Sets CPUs that the other system guarantees: the job runs only on a node that has them free.
    func requireCPUs(_ count: Double, at place: SourcePosition, because reason: String? = nil) {
        set("resources.cpus", .cpus(count, at: place), because: reason)
        set("resources.requireCpus", .unquoted("true"))
    }

    func setUlimit(_ name: String, _ text: String, from field: Field) {
        guard Ulimit.Name(rawValue: name) != nil else { return field.remark(.limits, RemarkText.limits) }
        set("ulimits.\(name)", .text(text, at: field.position))
    }

    /// Adds to the list `capabilities.add` or `capabilities.drop`.
    func appendCapability(_ field: Field, under key: String) {
        guard let text = field.text else { return }
        let isAll = key == "drop" && text.uppercased() == "ALL"
        guard let name = isAll ? "ALL" : LinuxCapability.name(text) else {
            return field.remark(key == "add" ? .privileges : nil, "it names no single capability, and is left out")
        }
        capabilities[key, default: []].insert(name)
        let names = capabilities[key, default: []].sorted()
        let exceedsDefaults = key == "add" && !LinuxCapability.beyondDefaults(names).isEmpty
        let list = DocumentNode.list(names.map { .unquoted($0) }, at: field.position)
        set("capabilities.\(key)", list, because: exceedsDefaults ? "the node must allow these" : nil)
    }

    /// Reads `cap_add` and `cap_drop`.
    func readCapabilities(of parent: Field?) {
        for key in ["add", "drop"] {
            for field in parent?["cap_" + key]?.elements ?? [] { appendCapability(field, under: key) }
        }
    }
}
