import Reports
import JobModel
import ControlMessages

extension Presentation {
    private static let noClasses = "no machine classes; 'godwit scale set' creates one"

    /// Classes, machines and problems.
    func scaleStatus(_ reply: WireScaleReply) -> [String] {
        guard !reply.classes.isEmpty else { return [Self.noClasses] }
        var classes = Table(columns: [.init(title: "CLASS"), .init(title: "STATE", isOptional: true)])
        classes.columns += [.init(title: "PROVIDER", dropOrder: 1), .init(title: "SITE", dropOrder: 0)]
        classes.columns += ["VCPUS", "MEMORY", "ON", "RANGE", "BOOT", "PRICE/H", "TODAY", "MONTH"].map {
            .init(title: $0, isRight: true, isOptional: true)
        }
        classes.rows = reply.classes.map { one in
            let cells = [
                one.provider, one.site, vcpus(one.vcpus), size(one.memoryBytes), "\(paidCount(one, reply))",
                "\(one.minimum)-\(one.maximum)",
                length(one.timedBootSeconds > 0 ? one.timedBootSeconds : one.bootSeconds),
            ]
            return [.init(one.name, .strong), .init(one.isPaused ? "paused" : "", .warning)]
                + (cells + costs(one)).map { .init($0) }
        }
        var machines = Table(columns: [.init(title: "MACHINE"), .init(title: "POWER")])
        machines.columns += [
            .init(title: "SINCE", isRight: true, isOptional: true), .init(title: "JOBS", isRight: true),
        ]
        machines.columns += [
            .init(title: "ENDS", isRight: true, isOptional: true), .init(title: "MANUAL", isOptional: true),
            .init(title: "WHY", minimumWidth: 20, isOptional: true),
        ]
        machines.rows = reply.machines.map { machine in
            let since = machine.sinceUnixSeconds > 0 ? distance(to: machine.sinceUnixSeconds) : ""
            let end = machine.allocationEndUnixSeconds > 0 ? distance(to: machine.allocationEndUnixSeconds) : ""
            return [.init(machine.name, .strong), .init(machine.power, machine.power == "on" ? .good : .plain)]
                + [since, "\(machine.jobCount)", end, machine.byHand, message(machine.reason)].map { .init($0) }
        }
        return classes.lines(self) + (reply.machines.isEmpty ? [] : [""] + machines.lines(self)) + problems(reply)
    }

    /// All settings of one class.
    func machineClass(_ name: String, _ reply: WireScaleReply) -> [String] {
        guard let one = reply.classes.first(where: { $0.name == name }) else { return [] }
        func pairs(_ all: [String: String]) -> String { all.map { "\($0)=\($1)" }.sorted().joined(separator: ", ") }
        let gpus = one.gpus > 0 ? ", \(count(one.gpus, "GPU")) \(one.gpuModel)" : ""
        let spare = one.spare > 0 || one.spareVcpus > 0 ? "; spare: \(one.spare), \(vcpus(one.spareVcpus)) vCPUs" : ""
        let usualIdle = one.hasTimeLimitSeconds ? length(60) : "its boot time, at least a minute,"
        let idle = one.hasIdleSeconds ? length(one.idleSeconds) : usualIdle
        var fields = FieldList()
        fields.add("provider", "\(one.provider), called by \(one.via.joined(separator: ", "))")
        fields.add("options", pairs(one.options))
        fields.add("per machine", "\(vcpus(one.vcpus)) vCPUs, \(size(one.memoryBytes))\(gpus)")
        fields.add("site", one.site)
        fields.add("labels", pairs(one.labels))
        fields.add("nodes", one.nodes.joined(separator: ", "))
        fields.add("join at", one.join.joined(separator: ", "))
        fields.add("machines", "\(one.minimum) to \(one.maximum)\(spare)\(one.isPaused ? "; paused" : "")")
        if one.hasTimeLimitSeconds {
            fields.add("time limit", "\(length(one.timeLimitSeconds)); drained \(length(one.drainTimeSeconds)) before")
        }
        fields.add("boot", "\(length(one.bootSeconds)); given up after \(length(one.bootLimitSeconds))")
        fields.add(one.suspends ? "suspended" : "destroyed", "after \(idle) without a job")
        for (name, cost) in zip(["per hour", "today", "this month"], costs(one)) { fields.add(name, cost) }
        return [paint(printable(name), .strong)] + fields.lines(self) + problems(reply)
    }

    /// The planned autoscaling actions, and the current hourly cost.
    func scalePlan(_ reply: WireScaleReply) -> [String] {
        guard !reply.classes.isEmpty else { return [Self.noClasses] }
        var sentences =
            reply.plan.isEmpty ? ["No machine will be started or stopped unless demand changes."] : reply.plan
        for one in reply.classes {
            let paid = paidCount(one, reply)
            if one.isPaused { sentences.append("Class \(one.name) is paused, so these actions are not carried out.") }
            guard paid > 0, one.price > 0 else { continue }
            sentences.append("Class \(one.name) costs \(money(Double(paid) * one.price, one)) an hour now.")
        }
        return sentences.flatMap { wrapped(message($0), to: width) } + problems(reply)
    }

    /// Decisions, oldest first.
    func scaleHistory(_ reply: WireScaleReply) -> [String] {
        guard !reply.events.isEmpty else { return ["no autoscaling decisions yet"] }
        return reply.events.flatMap { event in
            let time = clock(event.timeUnixSeconds)
            return wrapped(message(event.sentence), to: width.map { max(20, $0 - time.count - 2) }).enumerated().map {
                ($0 == 0 ? paint(time, .faint) : String(repeating: " ", count: time.count)) + "  " + $1
            }
        }
    }

    private func problems(_ reply: WireScaleReply) -> [String] {
        let lines = reply.problems.flatMap { wrapped(message($0), to: width) }.map { paint($0, .warning) }
        return lines.isEmpty ? [] : [""] + lines
    }

    private func paidCount(_ one: WireMachineClass, _ reply: WireScaleReply) -> Int {
        reply.machines.count { $0.className == one.name && $0.power != "off" && $0.power != "suspended" }
    }

    /// The price, and what is spent today and this month; empty for a class that costs nothing.
    private func costs(_ one: WireMachineClass) -> [String] {
        guard one.price > 0 else { return ["", "", ""] }
        func spent(_ amount: Double, of budget: Double?) -> String {
            budget.map { "\(amount.text(decimals: 2)) of \(money($0, one))" } ?? money(amount, one)
        }
        return [
            money(one.price, one), spent(one.spentToday, of: one.hasDayBudget ? one.dayBudget : nil),
            spent(one.spentThisMonth, of: one.hasMonthBudget ? one.monthBudget : nil),
        ]
    }

    private func money(_ amount: Double, _ one: WireMachineClass) -> String {
        amount.text(decimals: 2) + (one.currency.isEmpty ? "" : " \(one.currency)")
    }

    private func size(_ count: Double) -> String { bytes(UInt64(min(max(0, count), 1e18))) }
}
