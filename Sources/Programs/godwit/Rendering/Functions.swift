import ClusterModel
import ControlMessages
import FunctionMessages
import Reports

extension WireFunction.Trigger {
    /// What one input is called.
    fileprivate var noun: String { isQueue ? "message" : "file" }
}

extension Presentation {
    /// The result message of `function apply` or `function plan`.
    func functionApplied(_ reply: WireFunctionApplyReply, isPlan: Bool) -> String {
        let text = "function \(reply.function.name) \(isPlan ? "would be" : "is") \(reply.change)"
        guard reply.existingFiles > 0 else { return printable(text) }
        let files = count(reply.existingFiles, "existing \(reply.function.trigger.noun)")
        if isPlan { return printable("\(text); it would \(reply.skipsExisting ? "skip" : "process") \(files)") }
        return printable("\(text); it \(reply.skipsExisting ? "skips" : "will process") \(files)")
    }

    /// A function in one line.
    func functionLine(_ function: WireFunction) -> String {
        let counts = function.counts
        guard function.state == "removing" else {
            return printable("function \(function.name) is \(function.state): \(calls(counts))")
        }
        return printable("function \(function.name) is \(counts.running > 0 ? "being removed" : "removed")")
    }

    /// The table of `function list`.
    func functionTable(_ functions: [WireFunction]) -> [String] {
        guard !functions.isEmpty else { return ["no functions; 'godwit function apply' creates one"] }
        var table = Table(
            columns: [.init(title: "NAME"), .init(title: "STATE")]
                + ["RUNNING", "WAITING", "COMPLETED", "FAILED"].map { .init(title: $0, isRightAligned: true) } + [
                    .init(title: "USER", dropOrder: 1), .init(title: "TRIGGER", minimumWidth: 12, isOptional: true),
                    .init(title: "TITLE", minimumWidth: 12, isOptional: true),
                ]
        )
        table.rows = functions.map { function in
            let counts = function.counts
            let numbers = [
                UInt64(counts.running), UInt64(counts.waiting) + function.trigger.backlog, counts.completed,
                UInt64(counts.failed),
            ]
            let start: [Table.Cell] = [.init(function.name, .strong), .init(function.state, tone(of: function))]
            return start + numbers.map { Table.Cell(function.mayManage ? "\($0)" : "-") }
                + [function.user, function.trigger.source, function.title].map { Table.Cell(oneLine($0)) }
        }
        return table.lines(self)
    }

    /// The first part of `function show`.
    func functionDetails(_ function: WireFunction) -> [String] {
        var fields = FieldList()
        fields.add("title", oneLine(function.title))
        fields.add("description", oneLine(function.description_p))
        fields.add("state", function.state, tone(of: function))
        fields.add("note", oneLine(function.message), .bad)
        fields.add("warning", oneLine(function.warning), .warning)
        fields.add(function.delivery)
        fields.add("trigger", function.trigger.source)
        if function.hasTrigger { fields.add(function.trigger.isQueue ? "queue" : "listing", listing(function.trigger)) }
        for group in function.trigger.skippedFiles {
            fields.add("skipped", oneLine(text(of: group, noun: function.trigger.noun)))
        }
        fields.add("output", function.output)
        fields.add("service", function.service)
        fields.add("runs on", function.runOn.joined(separator: ", "))
        if function.mayManage { fields.add("calls", "\(calls(function.counts)); at most \(function.atOnce) at once") }
        if function.input != "required" { fields.add("input", function.input) }
        for parameter in function.parameters { fields.add("parameter", oneLine(text(of: parameter))) }
        fields.add("samples", function.samples.joined(separator: ", "))
        fields.add("callers", function.callers.joined(separator: ", "))
        fields.add("user", function.user)
        fields.add("id", function.id)
        return [paint(printable(function.name), .strong)] + fields.lines(self)
    }

    /// The calls of a function.
    func callTable(_ list: WireFunctionCallListReply) -> [String] {
        guard !list.calls.isEmpty else { return ["no calls"] }
        var table = Table(columns: [
            .init(title: "CALL"), .init(title: "STATE"), .init(title: "ARRIVED", dropOrder: 1),
            .init(title: "TOOK", isRightAligned: true), .init(title: "CALLER", isOptional: true),
            .init(title: "PLACE", isOptional: true),
            .init(title: "INPUT", minimumWidth: 12, isOptional: true),
            .init(title: "MESSAGE", minimumWidth: 12, isOptional: true),
        ])
        table.rows = list.calls.map { call in
            let more = call.inputCount > 1 && !call.inputs.isEmpty ? " and \(call.inputCount - 1) more" : ""
            let took = call.endedUnixSeconds > 0 ? durationText(call.endedUnixSeconds - call.arrivedUnixSeconds) : ""
            return [
                .init(call.name, .strong), .init(call.state, call.state == "failed" ? .bad : .plain),
                .init(timeText(call.arrivedUnixSeconds)), .init(took), .init(call.caller), .init(call.place),
                .init(oneLine(call.inputs.first ?? "") + more),
                .init(oneLine(["completed", "running"].contains(call.state) ? call.warning : call.message)),
            ]
        }
        let rest = Int(list.total) - list.calls.count
        return table.lines(self) + (rest > 0 ? ["and \(count(rest, "older call"))"] : [])
    }

    /// The last lines of `function explain`: the function's state, and why input files have not been processed yet.
    func functionDiagnosis(_ function: WireFunction) -> [String] {
        let name = function.name
        let trigger = function.trigger
        let counts = function.counts
        let notes: [(Bool, String)] = [
            (!function.message.isEmpty, function.message),
            (!function.warning.isEmpty, "The latest warning is from \(function.warning)"),
            (function.state == "paused", "It starts no calls until 'godwit function resume \(name)'."),
            (function.hasTrigger, "\(trigger.source): \(listing(trigger))."),
            (trigger.unfinished > 0, "Unfinished files count once they have stopped changing, or have their marker."),
            (counts.running >= function.atOnce, "It runs as many calls as `atOnce` allows."),
            (
                counts.waiting > 0 && counts.running < function.atOnce && function.state != "paused",
                "'godwit function show \(name)' says what each queued call waits for."
            ),
            (counts.failed > 0, "'godwit function show \(name) --failed' lists the failed calls."),
        ]
        return [functionLine(function)]
            + (notes.filter(\.0).map(\.1) + function.delivery.notes).map { printable(oneLine($0)) }
            + trigger.skippedFiles.map {
                printable(oneLine("It skips \(count($0.count, trigger.noun)): \($0.explanation)."))
            }
            + (trigger.skippedFiles.isEmpty
                ? [] : [printable("'godwit function show \(name)' names the skipped \(trigger.noun)s.")])
    }

    private func tone(of function: WireFunction) -> Tone {
        !function.message.isEmpty ? .bad : function.state == "active" ? .good : .warning
    }

    private func calls(_ counts: WireFunction.Counts) -> String {
        "\(counts.running) running, \(counts.waiting) waiting, \(counts.completed) completed, \(counts.failed) failed"
    }

    private func listing(_ trigger: WireFunction.Trigger) -> String {
        let verb = trigger.isQueue ? "read" : "listed"
        guard trigger.lastListingUnixSeconds > 0 else { return "not \(verb) by this leader yet" }
        func ago(_ time: Double) -> String { time > 0 ? "\(durationText(max(0, now - time))) ago" : "none" }
        if trigger.isQueue {
            return "read \(ago(trigger.lastListingUnixSeconds)), last message \(ago(trigger.lastEventUnixSeconds)); "
                + "\(count(trigger.backlog, "message")) without a call"
        }
        return "listed \(ago(trigger.lastListingUnixSeconds)), last event \(ago(trigger.lastEventUnixSeconds)); "
            + "\(count(trigger.backlog, "file")) without a call, \(trigger.unfinished) unfinished, \(trigger.skipped) skipped"
    }

    private func text(of group: WireSkippedFiles, noun: String) -> String {
        let names = group.names.joined(separator: ", ") + (group.count > group.names.count ? ", ..." : "")
        return "\(count(group.count, noun))\(group.names.isEmpty ? "" : " (\(names))"): \(group.explanation)"
    }

    private func text(of parameter: WireFunction.Parameter) -> String {
        let facts = [
            parameter.choices.isEmpty ? parameter.type : parameter.choices.joined(separator: "|"),
            parameter.hasMinimum ? "from \(parameter.minimum.documentText)" : nil,
            parameter.hasMaximum ? "up to \(parameter.maximum.documentText)" : nil,
            parameter.hasDefaultValue ? "default '\(parameter.defaultValue)'" : "required",
        ]
        let description = parameter.description_p.isEmpty ? "" : ": \(parameter.description_p)"
        return "\(parameter.name) (\(facts.compactMap(\.self).joined(separator: ", ")))\(description)"
    }
}
