import Reports
import JobModel
import ControlMessages

extension Presentation {
    /// Renders the cluster summary of `godwit status`.
    func status(_ reply: WireStatusReply) -> [String] {
        var fields = FieldList()
        let verdict = HealthSummary(reply, self)
        fields.add("cluster", reply.cluster, .strong)
        fields.add("health", verdict.summary, verdict.tone)
        let since = reply.health.leaderSinceUnixSeconds
        fields.add(
            "leader",
            reply.leader.isEmpty
                ? (verdict.isCutOff ? "unknown" : "none")
                : "\(reply.leader) (term \(reply.term))" + (since > 0 ? ", since \(timeText(since))" : ""),
            reply.leader.isEmpty ? .bad : .plain
        )
        if reply.hasHealth { fields.add("voters", HealthSummary.voters(reply.health)) }
        if !reply.voters.isEmpty {
            let names = reply.voters.joined(separator: ", ")
            fields.add(reply.hasHealth ? "" : "voters", "\(names): as trusted as the CA")
        }
        let responder = reply.health.answeredBy.isEmpty ? "" : "\(reply.health.answeredBy) answers: "
        fields.add("agent", "\(responder)\(reply.agentVersion), up \(durationText(reply.uptimeSeconds))")
        let nodes = reply.hasHealth ? HealthSummary.nodes(reply.nodeCount, reply.health) : String(reply.nodeCount)
        fields.add("nodes", verdict.isCutOff ? "unknown" : nodes)
        let scope = verdict.isCutOff ? " on this node" : ""
        let share = reply.capacityVcpus > 0 ? reply.allocatedVcpus / reply.capacityVcpus : 0
        fields.add(
            "CPU",
            "\(bar(share, width: 16)) \(vcpus(reply.allocatedVcpus)) of \(vcpus(reply.capacityVcpus)) vCPUs allocated "
                + "(\(percent(share)))\(scope)"
        )
        var jobs = ["\(reply.jobsRunning) running"]
        if !verdict.isCutOff { jobs.append("\(reply.jobsQueued) queued") }
        if reply.jobsUnknown > 0 { jobs.append("\(reply.jobsUnknown) unknown") }
        if reply.jobsSuspended > 0 { jobs.append("\(reply.jobsSuspended) suspended") }
        if reply.jobsEnded > 0 { jobs.append("\(reply.jobsEnded) ended") }
        fields.add("jobs", jobs.joined(separator: ", ") + scope)
        if reply.jobsAtRisk > 0 {
            fields.add("at risk", "\(count(reply.jobsAtRisk, "job")) may miss the deadline", .bad)
        }
        for (index, problem) in verdict.problems.enumerated() {
            fields.add(
                index == 0 ? "problems" : "",
                message(problem.line),
                problem.severity == .critical ? .bad : .warning
            )
        }
        if verdict.problems.isEmpty { fields.add("problems", "none", .good) }
        for (index, warning) in reply.warnings.enumerated() {
            fields.add(index == 0 ? "warnings" : "", message(warning), .warning)
        }
        return fields.lines(self)
    }

    /// Nodes as a table.
    func nodeTable(_ nodes: [WireNode]) -> [String] {
        var table = Table(columns: [
            .init(title: "NAME", minimumWidth: 10),
            .init(title: "SITE", minimumWidth: 6, dropOrder: 2),
            .init(title: "ROLE", dropOrder: 0),
            .init(title: "STATE"),
            .init(title: "JOBS", isRightAligned: true),
            .init(title: "VCPUS", isRightAligned: true),
            .init(title: "ALLOCATED", isRightAligned: true),
            .init(title: "USED", isRightAligned: true, dropOrder: 0),
            .init(title: "MEMORY", isRightAligned: true, dropOrder: 1),
            .init(title: "GPUS", isRightAligned: true, dropOrder: 4, isOptional: true),
            .init(title: "UPTIME", isRightAligned: true, dropOrder: 3),
            .init(title: "VERSION", dropOrder: 5),
        ])
        table.rows = nodes.map { node in
            [
                .init(node.name, .strong), .init(node.site), .init(node.role), .init(node.state, nodeTone(node)),
                .init(String(node.runningJobs)), .init(vcpus(node.capacityVcpus)), .init(vcpus(node.allocatedVcpus)),
                .init(node.hasReported ? vcpus(node.usedVcpus) : ""),
                .init((node.hasReported ? "\(bytes(node.memoryUsedBytes)) of " : "") + bytes(node.memoryBytes)),
                .init(node.gpus.isEmpty ? "" : String(node.gpus.count)),
                .init(node.hasReported ? durationText(node.uptimeSeconds) : ""),
                .init(node.version),
            ]
        }
        return table.lines(self)
    }

    /// The highlighting of a node's state.
    func nodeTone(_ node: WireNode) -> Tone {
        switch node.state {
        case "alive": .good
        case "joining": .notice
        case "lost": .bad
        case "left": .faint
        default: .warning
        }
    }

    /// A node's resources, features and jobs.
    func nodeDetail(_ reply: WireNodeShowReply) -> [String] {
        let node = reply.node
        var lines = [
            [paint(printable(node.name), .strong), paint(printable(node.state), nodeTone(node))].joined(separator: dot)
        ]
        var fields = FieldList()
        fields.add("site", node.site)
        fields.add("role", node.role)
        fields.add("consensus", node.membership)
        fields.add("owner", node.owner + (node.ownerAccount.isEmpty ? "" : " (also for account \(node.ownerAccount))"))
        fields.add("labels", labels(node.labels))
        fields.add("address", node.address)
        fields.add("agent", node.version + (node.hasReported ? ", up \(durationText(node.uptimeSeconds))" : ""))
        fields.add("kernel", node.kernel)
        let share = node.capacityVcpus > 0 ? node.allocatedVcpus / node.capacityVcpus : 0
        fields.add(
            "CPU",
            "\(bar(share, width: 16)) \(vcpus(node.allocatedVcpus)) of \(vcpus(node.capacityVcpus)) vCPUs allocated"
                + (node.hasReported ? ", \(vcpus(node.usedVcpus)) used" : "")
        )
        let memoryShare = node.memoryBytes > 0 ? Double(node.memoryUsedBytes) / Double(node.memoryBytes) : 0
        fields.add(
            "memory",
            node.hasReported
                ? "\(bar(memoryShare, width: 16)) \(bytes(node.memoryUsedBytes)) of \(bytes(node.memoryBytes)) used"
                : bytes(node.memoryBytes)
        )
        if node.certificateNotAfterUnixSeconds > 0 {
            let isExpired = node.certificateNotAfterUnixSeconds <= now
            fields.add(
                "identity",
                "valid until \(timeText(node.certificateNotAfterUnixSeconds))",
                isExpired ? .bad : .plain
            )
        }
        if node.reportedUnixSeconds > 0 { fields.add("last report", relativeTime(to: node.reportedUnixSeconds)) }
        lines += fields.lines(self)
        if !node.gpus.isEmpty { lines += ["", paint("GPUs", .strong)] + deviceTable(node.gpus) }
        lines += faultLines(node.gpus)
        if node.hasProcessor { lines += ["", paint("processor", .strong)] + processorLines(node.processor) }
        if !node.capabilities.isEmpty {
            lines += ["", paint("capabilities", .strong)] + capabilityLines(node.capabilities)
        }
        if !reply.jobs.isEmpty { lines += ["", paint("jobs", .strong)] + jobTable(reply.jobs) }
        if !reply.departures.isEmpty {
            lines += ["", paint("leaving", .strong)] + drainTable(reply.departures)
        } else if node.state == "draining" {
            lines += ["", "no job is left"]
        }
        return lines
    }

    /// Renders a node's CPU features, all of which a destination must have for a container to migrate there.
    private func processorLines(_ processor: WireProcessor) -> [String] {
        var facts = [processor.architecture]
        if processor.stateBytes > 0 { facts.append("\(processor.stateBytes) bytes of state") }
        facts.append(processor.criu.isEmpty ? "no working CRIU" : "CRIU \(processor.criu)")
        let textWidth = width.map { max(20, $0 - 2) }
        let features = wrapped(printable(processor.features.joined(separator: " ")), to: textWidth)
        return ([printable(facts.joined(separator: ", "))] + features).map { "  " + $0 }
    }

    /// The destination and progress of each job on a draining node.
    func drainTable(_ departures: [WireJobDeparture]) -> [String] {
        guard !departures.isEmpty else { return [] }
        var table = Table(columns: [
            .init(title: "JOB", minimumWidth: 8),
            .init(title: "TO", minimumWidth: 4),
            .init(title: "PROGRESS", minimumWidth: 20),
        ])
        table.rows = departures.map { departure in
            [
                .init(departure.name), .init(departure.to.isEmpty ? unknown : departure.to),
                .init(message(departure.message)),
            ]
        }
        return table.lines(self)
    }

    private func deviceTable(_ devices: [WireDevice]) -> [String] {
        var table = Table(columns: [
            .init(title: "INDEX", isRightAligned: true),
            .init(title: "NAME", minimumWidth: 10),
            .init(title: "UTILIZATION", isRightAligned: true),
            .init(title: "MEMORY USED", isRightAligned: true, dropOrder: 0),
            .init(title: "ALLOCATED", isRightAligned: true, isOptional: true),
            .init(title: "LIMITS", isOptional: true),
            .init(title: "TEMPERATURE", isRightAligned: true, dropOrder: 2),
            .init(title: "POWER", isRightAligned: true, dropOrder: 1),
            .init(title: "UUID", dropOrder: 3),
        ])
        table.rows = devices.map { device in
            [
                .init(String(device.index)), .init(device.name),
                .init(device.utilization >= 0 ? percent(device.utilization) : unknown),
                .init("\(bytes(device.memoryUsedBytes)) of \(bytes(device.memoryBytes))"),
                .init(device.enforcement.isEmpty ? "" : bytes(device.allocatedBytes)), .init(device.enforcement),
                .init(device.temperatureCelsius > 0 ? "\(device.temperatureCelsius.text(decimals: 0)) °C" : unknown),
                .init(device.powerWatts > 0 ? "\(device.powerWatts.text(decimals: 0)) W" : unknown), .init(device.uuid),
            ]
        }
        return table.lines(self)
    }

    private func capabilityLines(_ capabilities: [WireCapability]) -> [String] {
        let nameWidth = capabilities.reduce(0) { max($0, columns(of: $1.name)) }
        return capabilities.flatMap { capability in
            let mark =
                capability.isPresent
                ? paint(usesUnicode ? "✓" : "yes", .good) : paint(usesUnicode ? "✗" : "no ", .bad)
            let padding = String(repeating: " ", count: nameWidth - columns(of: capability.name) + 2)
            let indent = String(repeating: " ", count: nameWidth + 5 + (usesUnicode ? 1 : 3))
            let textWidth = width.map { max(20, $0 - indent.count) }
            let parts =
                capability.isPresent
                ? [capability.detail]
                : [capability.detail, capability.cost, capability.remedy.isEmpty ? "" : "Remedy: \(capability.remedy)"]
            let text = parts.filter { !$0.isEmpty }.flatMap { wrapped(printable($0), to: textWidth) }
            let first = "  \(mark) \(printable(capability.name))" + (text.isEmpty ? "" : padding + text[0])
            return [first] + text.dropFirst().map { indent + $0 }
        }
    }
}

extension WireNode {
    /// Whether the node's agent has reported current values, which always include an uptime.
    fileprivate var hasReported: Bool { uptimeSeconds > 0 }
}
