import Reports
import JobModel
import ControlMessages

extension Presentation {
    private static let noClasses = "no machine classes; 'godwit scale set' creates one"

    /// Renders `scale status`: the machine classes (node pools), their machines, and autoscaling problems.
    func scaleStatus(_ reply: WireScaleReply) -> [String] {
        guard !reply.classes.isEmpty else { return [Self.noClasses] }
        var classes = Table(columns: [.init(title: "CLASS"), .init(title: "STATE", isOptional: true)])
        classes.columns += [.init(title: "PROVIDER", dropOrder: 1), .init(title: "SITE", dropOrder: 0)]
        classes.columns += ["VCPUS", "MEMORY", "ON", "RANGE", "BOOT", "PRICE/H", "TODAY", "MONTH"].map {
            .init(title: $0, isRightAligned: true, isOptional: true)
        }
        classes.rows = reply.classes.map { nodePool in
            let cells = [
                nodePool.provider, nodePool.site, vcpus(nodePool.vcpus), size(nodePool.memoryBytes),
                "\(billedCount(nodePool, reply))",
                "\(nodePool.minimum)-\(nodePool.maximum)",
                durationText(nodePool.timedBootSeconds > 0 ? nodePool.timedBootSeconds : nodePool.bootSeconds),
            ]
            return [.init(nodePool.name, .strong), .init(nodePool.isPaused ? "paused" : "", .warning)]
                + (cells + costs(nodePool)).map { .init($0) }
        }
        var machines = Table(columns: [.init(title: "MACHINE"), .init(title: "POWER")])
        machines.columns += [
            .init(title: "SINCE", isRightAligned: true, isOptional: true), .init(title: "JOBS", isRightAligned: true),
        ]
        machines.columns += [
            .init(title: "ENDS", isRightAligned: true, isOptional: true), .init(title: "MANUAL", isOptional: true),
            .init(title: "WHY", minimumWidth: 20, isOptional: true),
        ]
        machines.rows = reply.machines.map { machine in
            let since = machine.sinceUnixSeconds > 0 ? relativeTime(to: machine.sinceUnixSeconds) : ""
            let end = machine.allocationEndUnixSeconds > 0 ? relativeTime(to: machine.allocationEndUnixSeconds) : ""
            let power = machine.power + (machine.isHeld ? ", held" : "")
            return [.init(machine.name, .strong), .init(power, machine.power == "on" ? .good : .plain)]
                + [since, "\(machine.jobCount)", end, machine.byHand, message(machine.reason)].map { .init($0) }
        }
        return classes.lines(self) + (reply.machines.isEmpty ? [] : [""] + machines.lines(self)) + problems(reply)
    }

    /// Renders all settings of one machine class.
    func machineClass(_ name: String, _ reply: WireScaleReply) -> [String] {
        guard let nodePool = reply.classes.first(where: { $0.name == name }) else { return [] }
        func pairs(_ all: [String: String]) -> String { all.map { "\($0)=\($1)" }.sorted().joined(separator: ", ") }
        let gpus = nodePool.gpus > 0 ? ", \(count(nodePool.gpus, "GPU")) \(nodePool.gpuModel)" : ""
        let spare =
            nodePool.spare > 0 || nodePool.spareVcpus > 0
            ? "; spare: \(nodePool.spare), \(vcpus(nodePool.spareVcpus)) vCPUs" : ""
        let defaultIdle = nodePool.hasTimeLimitSeconds ? durationText(60) : "its boot time, at least a minute,"
        let idle = nodePool.hasIdleSeconds ? durationText(nodePool.idleSeconds) : defaultIdle
        var fields = FieldList()
        fields.add("provider", "\(nodePool.provider), called by \(nodePool.via.joined(separator: ", "))")
        fields.add("options", pairs(nodePool.options))
        fields.add("per machine", "\(vcpus(nodePool.vcpus)) vCPUs, \(size(nodePool.memoryBytes))\(gpus)")
        fields.add("site", nodePool.site)
        fields.add("labels", pairs(nodePool.labels))
        fields.add("nodes", nodePool.nodes.joined(separator: ", "))
        fields.add("join at", nodePool.join.joined(separator: ", "))
        fields.add(
            "machines",
            "\(nodePool.minimum) to \(nodePool.maximum)\(spare)\(nodePool.isPaused ? "; paused" : "")"
        )
        if nodePool.hasTimeLimitSeconds {
            fields.add(
                "time limit",
                "\(durationText(nodePool.timeLimitSeconds)); drained \(durationText(nodePool.drainTimeSeconds)) before"
            )
        }
        fields.add(
            "boot",
            "\(durationText(nodePool.bootSeconds)); given up after \(durationText(nodePool.bootLimitSeconds))"
        )
        let need = nodePool.isGateway ? "another machine at their site, whose gateways they are" : "a job"
        let end = nodePool.isExternal ? "when their external scheduler releases them" : "after \(idle) without \(need)"
        fields.add(nodePool.suspends ? "suspended" : "destroyed", end)
        for (name, cost) in zip(["per hour", "today", "this month"], costs(nodePool)) { fields.add(name, cost) }
        return [paint(printable(name), .strong)] + fields.lines(self) + problems(reply)
    }

    /// The planned autoscaling actions, and the current hourly cost.
    func scalePlan(_ reply: WireScaleReply) -> [String] {
        guard !reply.classes.isEmpty else { return [Self.noClasses] }
        var sentences =
            reply.plan.isEmpty ? ["No machine will be started or stopped unless demand changes."] : reply.plan
        for nodePool in reply.classes {
            let billedMachines = billedCount(nodePool, reply)
            if nodePool.isPaused {
                sentences.append("Class \(nodePool.name) is paused, so these actions are not carried out.")
            }
            guard billedMachines > 0, nodePool.price > 0 else { continue }
            sentences.append(
                "Class \(nodePool.name) costs \(money(Double(billedMachines) * nodePool.price, nodePool)) an hour now."
            )
        }
        return sentences.flatMap { wrapped(message($0), to: width) } + problems(reply)
    }

    /// Renders past autoscaling decisions, oldest first.
    func scaleHistory(_ reply: WireScaleReply) -> [String] {
        guard !reply.events.isEmpty else { return ["no autoscaling decisions yet"] }
        return reply.events.flatMap { event in
            let time = absoluteTime(event.timeUnixSeconds)
            return wrapped(message(event.sentence), to: width.map { max(20, $0 - time.count - 2) }).enumerated().map {
                ($0 == 0 ? paint(time, .faint) : String(repeating: " ", count: time.count)) + "  " + $1
            }
        }
    }

    private func problems(_ reply: WireScaleReply) -> [String] {
        let lines = reply.problems.flatMap { wrapped(message($0), to: width) }.map { paint($0, .warning) }
        return lines.isEmpty ? [] : [""] + lines
    }

    private func billedCount(_ nodePool: WireMachineClass, _ reply: WireScaleReply) -> Int {
        reply.machines.count { $0.className == nodePool.name && $0.power != "off" && $0.power != "suspended" }
    }

    /// The hourly price and the spending of today and this month; all are empty for a class without a price.
    private func costs(_ nodePool: WireMachineClass) -> [String] {
        guard nodePool.price > 0 else { return ["", "", ""] }
        func spent(_ amount: Double, of budget: Double?) -> String {
            budget.map { "\(amount.text(decimals: 2)) of \(money($0, nodePool))" } ?? money(amount, nodePool)
        }
        return [
            money(nodePool.price, nodePool),
            spent(nodePool.spentToday, of: nodePool.hasDayBudget ? nodePool.dayBudget : nil),
            spent(nodePool.spentThisMonth, of: nodePool.hasMonthBudget ? nodePool.monthBudget : nil),
        ]
    }

    private func money(_ amount: Double, _ nodePool: WireMachineClass) -> String {
        amount.text(decimals: 2) + (nodePool.currency.isEmpty ? "" : " \(nodePool.currency)")
    }

    private func size(_ count: Double) -> String { bytes(UInt64(min(max(0, count), 1e18))) }
}
