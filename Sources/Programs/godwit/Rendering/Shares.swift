import Reports
import JobModel
import ControlMessages

extension Presentation {
    /// Accounts as a table.
    func accountTable(_ reply: WireSharesReply) -> [String] {
        let note = "usage has a half-life of \(durationText(reply.halfLifeSeconds))"
        guard !reply.accounts.isEmpty else { return ["no accounts; 'godwit account set' creates one", note] }
        var table = Table(columns: [.init(title: "NAME", minimumWidth: 10)])
        table.columns += ["WEIGHT", "SHARE", "USAGE", "VCPUS", "MEMORY", "GPUS", "JOBS", "WAITING"].map {
            .init(title: $0, isRightAligned: true, isOptional: true)
        }
        table.columns += [
            .init(title: "TIME LIMIT", isRightAligned: true, dropOrder: 0, isOptional: true),
            .init(title: "MEMBERS", minimumWidth: 10, dropOrder: 1, isOptional: true),
        ]
        table.rows = reply.accounts.map { account in
            var cells = [account.weight.documentText, percent(account.share), percent(account.usage)]
            cells += allocations(account).map(\.value)
            cells += [
                "\(account.waitingJobs)", limit(account.longestRunSeconds), account.members.joined(separator: ","),
            ]
            return [.init(account.name, .strong)] + cells.map { .init($0) }
        }
        return table.lines(self) + [paint(note, .faint)]
    }

    /// Renders the details of one account.
    func account(_ name: String, _ reply: WireSharesReply) -> [String] {
        guard let account = reply.accounts.first(where: { $0.name == name }) else { return [] }
        func hours(_ seconds: Double) -> String { (seconds / 3600).text(decimals: 2) }
        let used = account.used
        var fields = FieldList()
        fields.add("members", account.members.joined(separator: ", "))
        fields.add("teachers", account.teachers.joined(separator: ", "))
        fields.add("work", account.sharesWork ? "shared among the members" : "")
        fields.add("weight", "\(account.weight.documentText), which is \(percent(account.share)) of all")
        fields.add("usage", "\(percent(account.usage)) of all; its half-life is \(durationText(reply.halfLifeSeconds))")
        fields.add(
            "",
            "\(hours(used.vcpus)) vCPU, \(hours(used.memoryBytes / 0x1p30)) GiB, \(hours(used.gpus)) GPU hours"
        )
        for (name, value) in allocations(account) { fields.add(name, value) }
        for site in account.sites {
            var parts = ["\(vcpus(site.held.vcpus))\(site.hasVcpus ? " of \(vcpus(site.vcpus))" : "") vCPUs"]
            if site.hasGpus { parts.append("\(gpuAmount(site.held.gpus)) of \(gpuAmount(site.gpus)) GPUs") }
            fields.add("site", "\(site.site): \(parts.joined(separator: ", ")); preference \(site.preference)")
        }
        fields.add("waiting", count(account.waitingJobs, "job"))
        fields.add("time limit", limit(account.longestRunSeconds))
        fields.add("priority", "at most \(account.highestPriority)")
        return [paint(printable(name), .strong)] + fields.lines(self)
    }

    private func gpuAmount(_ amount: Double) -> String { ((amount * 1000).rounded() / 1000).documentText }

    /// An account's allocated resources, shown as `3 of 4` where it has a quota.
    private func allocations(_ account: WireShareAccount) -> KeyValuePairs<String, String> {
        let held = account.held
        let quota = account.quota
        func text(_ part: (WireAmounts) -> Double, _ isLimited: Bool, _ show: (Double) -> String) -> String {
            show(part(held)) + (isLimited ? " of \(show(part(quota)))" : "")
        }
        return [
            "vCPUs": text(\.vcpus, quota.hasVcpus, vcpus), "memory": text(\.memoryBytes, quota.hasMemoryBytes, memory),
            "GPUs": held.gpus > 0 || quota.hasGpus ? text(\.gpus, quota.hasGpus, gpuAmount) : "",
            "jobs": text(\.jobs, quota.hasJobs, integerText),
        ]
    }

    /// Queues and reservations.
    func queues(_ reply: WireSharesReply) -> [String] {
        var table = Table(columns: [.init(title: "QUEUE"), .init(title: "STATE")])
        table.columns += ["NODES", "RUNNING", "WAITING", "PRIORITY", "TIME LIMIT"].map {
            .init(title: $0, isRightAligned: true, isOptional: true)
        }
        table.columns += ["LABELS", "ACCOUNTS"].map { .init(title: $0, minimumWidth: 10, isOptional: true) }
        table.rows = reply.queues.map { queue in
            let state = (queue.isStopped ? "stopped" : "open") + (queue.isDefault ? ", default" : "")
            return [
                .init(queue.name, .strong), .init(state, queue.isStopped ? .warning : .good),
                .init("\(queue.nodeCount)", queue.nodeCount == 0 ? .bad : .plain), .init("\(queue.runningJobs)"),
                .init("\(queue.waitingJobs)"), .init("\(queue.priority)"), .init(limit(queue.longestRunSeconds)),
                .init(labels(queue.labels)), .init(queue.accounts.joined(separator: ",")),
            ]
        }
        let lines = reply.queues.isEmpty ? ["no queues: jobs run on any node"] : table.lines(self)
        return reply.reservations.isEmpty ? lines : lines + [""] + reservationTable(reply.reservations)
    }

    /// Licences as a table.
    func licences(_ reply: WireSharesReply) -> [String] {
        guard !reply.licences.isEmpty else { return ["no licences; 'godwit licence set' adds one"] }
        let rows = reply.licences.map { [$0.name, "\($0.total)", "\($0.used)", "\($0.waitingJobs)"] }
        return table(["LICENCE", "TOTAL", "USED", "WAITING JOBS"], rows)
    }

    /// Reservations as a table.
    func reservationTable(_ reservations: [WireReservation]) -> [String] {
        var table = Table(columns: ["RESERVATION", "FROM", "UNTIL", "PER NODE"].map { .init(title: $0) })
        table.columns += ["FOR", "NODES"].map { .init(title: $0, minimumWidth: 11) }
        table.rows = reservations.map { reservation in
            let gpus = reservation.each.gpus > 0 ? ", \(integerText(reservation.each.gpus)) GPUs" : ""
            return [
                .init(reservation.name, .strong), .init(timeText(reservation.startUnixSeconds)),
                .init(absoluteTime(reservation.endUnixSeconds)),
                .init(
                    reservation.hasEach
                        ? "\(vcpus(reservation.each.vcpus)) vCPUs, \(memory(reservation.each.memoryBytes))\(gpus)"
                        : "all"
                ),
                .init(reservation.accounts.isEmpty ? "maintenance" : reservation.accounts.joined(separator: ",")),
                .init(reservation.nodes.joined(separator: ",")),
            ]
        }
        return table.lines(self)
    }

    /// The result of a job control request; `pastVerb` is a word such as `held`.
    func controlResult(_ reply: WireJobSteerReply, _ pastVerb: String) -> [String] {
        var lines: [String] = []
        let more = Int(reply.changedCount) - reply.changed.count
        if reply.changedCount > 0 {
            lines.append("\(pastVerb) \(reply.changed.joined(separator: ", "))" + (more > 0 ? " and \(more) more" : ""))
        }
        lines += zip(reply.changed, reply.admissions).map { "  \($0): \(message($1))" }
        if reply.unchangedCount > 0 { lines.append("nothing changed for \(count(reply.unchangedCount, "job"))") }
        if !reply.pending.isEmpty {
            lines.append("not in effect until their nodes have applied it: \(reply.pending.joined(separator: ", "))")
        }
        if reply.refusedCount > 0 {
            lines += ["not \(pastVerb): \(count(reply.refusedCount, "job"))"] + reply.refusals.map { "  " + $0 }
        }
        return lines.map(printable)
    }

    /// Adds a job's scheduling options.
    func addSchedulingOptions(of job: WireJobSummary, to fields: inout FieldList) {
        fields.add("account", job.account)
        fields.add("queue", job.queue)
        fields.add("reservation", job.reservation)
        fields.add("priority", job.priority == 0 ? "" : "\(job.priority)")
        fields.add(
            "time limit",
            limit(job.longestRunSeconds) + (job.runSeconds > 0 ? ", \(durationText(job.runSeconds)) used" : "")
        )
    }

    /// Formats labels as `disk=ssd, rack=4`.
    func labels(_ labels: [String: String]) -> String { labels.map { "\($0)=\($1)" }.sorted().joined(separator: ", ") }

    private func limit(_ seconds: Double) -> String { seconds > 0 ? durationText(seconds) : "" }

    private func integerText(_ number: Double) -> String { number.text(decimals: 0) }

    private func memory(_ count: Double) -> String { UInt64(exactly: count.rounded()).map(bytes) ?? unknown }
}
