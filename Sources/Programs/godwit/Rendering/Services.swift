import Reports
import ClusterModel
import ControlMessages

extension WireService {
    /// What messages call it.
    var noun: String { isStack ? "stack" : "service" }

    /// The state to display.
    ///
    /// A paused service with no stable version is shown as "failing", because its instances keep restarting.
    fileprivate var stateText: String { state == "paused" && stableVersion == 0 ? "failing" : state }

    /// The routes, each with the keys that protect it.
    fileprivate var routesText: String {
        routes.map { route in protections[route].map { "\(route) (\($0))" } ?? route }.joined(separator: ", ")
    }
}

extension Presentation {
    /// The result message of `service apply` or `service plan`.
    func serviceApplied(_ reply: WireServiceApplyReply, isPlan: Bool) -> [String] {
        let name = "\(reply.service.noun) \(reply.service.name)"
        let keys = reply.changedKeys.isEmpty ? "a retry" : reply.changedKeys.joined(separator: ", ")
        let text =
            switch reply.change {
            case "unchanged": "\(name) is unchanged, at version \(reply.version)"
            case "created": "\(name) \(isPlan ? "would be" : "is") created, as version \(reply.version)"
            default: "\(name) \(isPlan ? "would be" : "is being") updated to version \(reply.version): \(keys)"
            }
        var lines = reply.newVolumes.map { "volume \($0) \(isPlan ? "would be" : "is") provided" }
        if reply.change != "unchanged" {
            lines += reply.service.steps.map { "step \($0.name) \(isPlan ? "would run" : "runs") once" }
        }
        return (lines + [text]).map { printable($0) }
    }

    /// A service in one line.
    func serviceLine(_ service: WireService) -> String {
        let name = "\(service.noun) \(service.name)"
        let ready = "\(count(service.ready, "instance")) ready, \(service.desired) wanted"
        switch service.state {
        case "removed": return printable("\(name) is removed")
        case "removing": return printable("\(name) is being removed")
        case "canary" where service.isSettled: return printable("\(name): \(service.message)")
        default:
            let facts = "version \(service.targetVersion), \(ready)"
            return printable(
                "\(name) is \(service.state == "canary" ? "testing canaries" : service.stateText): \(facts)"
            )
        }
    }

    /// The table of `service list`.
    func serviceTable(_ services: [WireService]) -> [String] {
        guard !services.isEmpty else { return ["no services; 'godwit service apply' creates one"] }
        var table = Table(columns: [
            .init(title: "NAME"), .init(title: "STATE"), .init(title: "READY", isRightAligned: true),
            .init(title: "INSTANCES", dropOrder: 2), .init(title: "VERSION"), .init(title: "USER", dropOrder: 1),
            .init(title: "ROUTES", minimumWidth: 12, isOptional: true),
        ])
        table.rows = services.map { service in
            [
                .init(service.name, .strong), .init(service.stateText, tone(of: service)),
                .init("\(service.ready)/\(service.desired)"), .init(bounds(service)), .init(version(service)),
                .init(service.user), .init(service.routesText),
            ]
        }
        return table.lines(self)
    }

    /// The second table of `service list`; empty without stacks.
    func stackTable(_ stacks: [WireService]) -> [String] {
        guard !stacks.isEmpty else { return [] }
        var table = Table(columns: [
            .init(title: "STACK"), .init(title: "STATE"), .init(title: "READY", isRightAligned: true),
            .init(title: "VERSION"), .init(title: "USER", dropOrder: 1),
        ])
        table.rows = stacks.map { stack in
            [
                .init(stack.name, .strong), .init(stack.stateText, tone(of: stack)),
                .init("\(stack.ready)/\(stack.desired)"), .init(version(stack)), .init(stack.user),
            ]
        }
        return [""] + table.lines(self)
    }

    private func stackDetails(_ stack: WireService) -> [String] {
        var fields = FieldList()
        fields.add("state", stack.stateText, tone(of: stack))
        fields.add("note", stack.message)
        fields.add("version", version(stack))
        fields.add("user", stack.user)
        fields.add("id", stack.id)
        var steps = Table(columns: [
            .init(title: "STEP"), .init(title: "STATE"), .init(title: "MESSAGE", minimumWidth: 12),
        ])
        steps.rows = stack.steps.map { step in
            [
                .init(step.name, .strong), .init(step.state, step.state == "failed" ? .bad : .plain),
                .init(oneLine(step.message)),
            ]
        }
        var lines = [paint(printable("stack \(stack.name)"), .strong)] + fields.lines(self)
        if !stack.services.isEmpty { lines += [""] + serviceTable(stack.services) }
        if !stack.steps.isEmpty { lines += [""] + steps.lines(self) }
        let notes = stack.services.filter { !$0.message.isEmpty }.map {
            printable(oneLine("\($0.name): \($0.message)"))
        }
        return notes.isEmpty ? lines : lines + [""] + notes
    }

    /// The output of `service show`.
    func serviceDetails(_ service: WireService) -> [String] {
        guard !service.isStack else { return stackDetails(service) }
        var fields = FieldList()
        fields.add("state", service.stateText, tone(of: service))
        fields.add("note", service.message)
        fields.add("version", version(service))
        fields.add("stack", service.stack)
        fields.add(service.delivery)
        fields.add("instances", "\(service.ready) ready, \(service.desired) wanted; set to \(bounds(service))")
        if service.guaranteeVcpus > 0 { fields.add("guarantee", "\(vcpus(service.guaranteeVcpus)) vCPUs each") }
        fields.add("scaling", limit(service), .warning)
        fields.add("address", service.address)
        fields.add("routes", service.routesText)
        if service.hasLoad { fields.add("load", load(service.load)) }
        fields.add("user", service.user)
        fields.add("id", service.id)
        var table = Table(columns: [
            .init(title: "INSTANCE"), .init(title: "STATE"), .init(title: "VERSION", isRightAligned: true),
            .init(title: "NODE"), .init(title: "ADDRESS", dropOrder: 1), .init(title: "RESTARTS", isRightAligned: true),
            .init(title: "LAST FAILURE", minimumWidth: 12, isOptional: true),
        ])
        table.rows = service.instances.map { instance in
            [
                .init(instance.name, .strong), .init(instance.state, instance.state == "notReady" ? .bad : .plain),
                .init("\(instance.version)"), .init(instance.node), .init(instance.address),
                .init("\(instance.restarts)"),
                .init(oneLine(instance.lastFailure)),
            ]
        }
        return [paint(printable(service.name), .strong)] + fields.lines(self)
            + (service.instances.isEmpty ? [] : [""] + table.lines(self))
    }

    /// The table of `service history`.
    func versionTable(_ service: WireService) -> [String] {
        let titles = ["VERSION", "STATE", "CREATED", "BY", "CAUSE", service.isStack ? "SERVICES" : "IMAGE"]
        var table = Table(columns: titles.map { .init(title: $0, minimumWidth: $0 == titles.last ? 20 : nil) })
        table.rows = service.versions.map { version in
            let state =
                version.number == service.stableVersion
                ? "stable"
                : !version.failure.isEmpty ? "failed" : version.number == service.targetVersion ? "target" : ""
            let commit = version.commit.isEmpty ? "" : " \(version.commit.prefix(7))"
            let cause = version.secret.isEmpty ? version.cause + commit : "secret \(version.secret) changed"
            return [
                .init("\(version.number)", .strong), .init(state, state == "failed" ? .bad : .plain),
                .init(timeText(version.createdUnixSeconds)), .init(version.createdBy), .init(cause),
                .init(service.isStack ? version.services.joined(separator: " ") : version.image),
            ]
        }
        let failures = service.versions.filter { !$0.failure.isEmpty }
        return table.lines(self) + failures.map { "Version \($0.number) failed: \(oneLine($0.failure))" }
    }

    /// The last lines of `service explain`: the service's current state and its problems.
    func serviceDiagnosis(_ service: WireService) -> [String] {
        [serviceLine(service)] + [service.message, limit(service)].filter { !$0.isEmpty }.map { oneLine($0) }
            + service.delivery.notes.filter { $0 != service.message }.map { printable(oneLine($0)) }
    }

    private func tone(of service: WireService) -> Tone {
        if service.state == "paused" { return .bad }
        return service.isSettled ? .good : .warning
    }

    private func bounds(_ service: WireService) -> String {
        if service.everyNode { return "everyNode" }
        return service.minimum == service.maximum ? "\(service.minimum)" : "\(service.minimum)-\(service.maximum)"
    }

    private func version(_ service: WireService) -> String {
        [0, service.targetVersion].contains(service.stableVersion)
            ? "\(service.targetVersion)" : "\(service.stableVersion) -> \(service.targetVersion)"
    }

    private func limit(_ service: WireService) -> String {
        switch service.scalingLimit {
        case "singleThread": "More CPU will not help: one thread uses a whole CPU."
        case "notCPUBound": "More CPU will not help: the instances wait for something else, such as a database."
        case "maximumInstances": "It has its maximum of instances; raise that with 'godwit service scale'."
        case "noCapacity": "The nodes have no CPU left beside the admitted deadlines."
        default: service.scalingLimit
        }
    }

    private func load(_ load: WireService.Load) -> String {
        let pendingText = "\(load.inFlight) in flight, \(load.waiting) waiting"
        guard load.requests > 0 else { return "no recent requests; \(pendingText)" }
        let latency = "p\(load.percentile.text(decimals: 0)) \((load.latencySeconds * 1000).text(decimals: 0)) ms"
        return
            "\(count(load.requests, "request")) in \(durationText(load.seconds)), \(load.errors) failed, \(latency); "
            + "\(pendingText)"
    }
}
