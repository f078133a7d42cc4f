import ClusterState
import JobModel

/// A kind of file that users submit, with the ends of each key's range in the notation of ``Dice/expand(_:)``.
enum Workload: CaseIterable {
    case job, deadline, array, schedule, workflow, gang, service, workspace, function, stack

    /// What a job with a container belongs to.
    init(of job: JobRecord) {
        self =
            switch job {
            case _ where job.role == .member: .gang
            case _ where job.role.isTask: .array
            case _ where job.specification.stack != nil: .stack
            case _ where job.instance != nil: job.specification.isWorkspace ? .workspace : .service
            case _ where job.call != nil: .function
            case _ where job.parent != nil: job.index == nil ? .workflow : .schedule
            default: job.deadline == nil ? .job : .deadline
            }
    }

    private static let resources = [
        "cpus: <0.5|1|2!0.01|4096><!|, cpuLimit: 0.01>, memory: <64MiB|2GiB!1MiB|1048576TiB>",
        "cpus: <1|4!0.01|4096><!|, disk: 1MiB|, disk: 1048576TiB>", "cpus: 1<||, licences: {a: 1}!, licences: {a: 2}>",
        "memory: <64MiB|2GiB!1MiB>, maxMemory: <16GiB!2GiB|1048576TiB>",
        "gpus: <1|{shared: true, memory: 4GiB}!64|{shared: true, memory: 1024TiB}>",
    ]
    private static let commonKeys = [
        "weight: <2!0.01|100>", "priority: <-1!-1000|1000>", "spread: <nodes|sites|pack>", "account: a",
        "<queue|reservation>: a", "constraints: {<site: north|site: south|node: n2>}", "secrets: [{name: a, env: A}]",
        "volumes: [{name: <a|home>, to: /v, readOnly: <false|true>}]", "datasets: [{name: <a|a@1|b>, to: /d}]",
        "stop: {grace: <5s!0s|1h>}",
    ]
    private static let checkpointKey =
        "checkpoint: {interval: <20s!1s|365d>, generations: <2!1|16>, replicas: <1!0|8>, "
        + "recovery: <restore!restart|fail>, otherSite: <false|true>}"
    private static let endingKeys = [
        "timeLimit: <60s!1s|3650d>", "retries: {limit: <2!0|100>, backoff: <1s!0s|1d>, maximumBackoff: 1d}",
        "notify: {url: 'https://example.org/'}",
    ]
    private static let startKeys = [
        "after: {job: <job-a|array-a|gang-a|workflow-a>, on: <success|failure|end|start>}\nifNever: <cancel|wait>",
        "<notBefore|notAfter>: '<2023-11-14 22:20!1970-01-01 00:00|2200-01-01 00:00> +00:00'",
        "<hold|exclusive>: true", "output: {dataset: <a|b>}",
    ]
    private static let deadlineKey = "deadline: <90s|1h!1s|3650d>"
    private static let objectives = [
        "", "", "objective: {cpuTime: <40s|85s|170s!1ms|900d|36500d>, \(deadlineKey)}<|\npolicy: paper>",
        "objective: {runTime: <30s!1s|365d>, \(deadlineKey)}",
        "objective: {\(deadlineKey)}",
        "objective: {iterations: <3!1|1000000>, iterationTime: <5s!1ms|365d>, startOverhead: <0s!1d>, \(deadlineKey)}",
    ]
    private static let arrayKey =
        "array: {indices: '<1-4|1-12!0|1-100000>'<||, reuse: true><|, atOnce: 2!, atOnce: 1|, atOnce: 100000>}"
    private static let scheduleKey =
        "schedule: {when: '<R3//PT20S|* * * * *!R//PT1S|R//P3650D|0 0 29 2 *>', missed: <skip|once|all>, "
        + "overlap: <skip|wait|allow|replace>, missedAfter: <60s!1s|365d>}"
    private static let gangKey =
        "nodes: {count: <2|3!1|1024>, severalSites: <true|false>, startTimeout: <60s!1s|1d>}\nlaunch: <all|mpi>"
    private static let serviceKeys = [
        "port: <80!1|65535>", "instances: <2|{min: 0, max: 3}|everyNode!0|1000|{min: 0, max: 1000}>",
        "sleep: {after: <10s!1s|365d>, clones: <false|true>}",
        "objective: {<cpu: 0.7|latency: 100ms|requests: 5!cpu: 0.05|latency: 1ms|requests: 0.1|requests: 100000>}",
        "update: {surge: <1!0|1000>, unavailable: <0|1!1000>, canaries: <0|1|1, promoteAfter: 5s!1000>, "
            + "readyFor: <0s!1h>, progressTimeout: <60s!1s|1d>, drainTimeout: <5s!0s|1d>, rollback: <true|false>}",
    ]

    /// The text of a file; the parser refuses some combinations of keys.
    func file(_ dice: Dice) -> String {
        let name = "\(self)-\(self == .job ? dice.pick(["a", "b", "c", "d"]) : dice.name)"
        if self == .stack { return Self.stackFile(name: name, dice) }
        guard self == .workflow else { return keys(name: name, dice) }
        let lines = dice.pick([Self.job, .array, .gang]).keys(name: "job-b", dice).split(separator: "\n")
        let jobs = "- {name: job-a, image: /i}\n- " + lines.joined(separator: "\n  ") + "\n"
        let last = "- {name: last, image: /i, after: {job: job-b, on: <success|failure|end>}}\n"
        return "workflow: \(name)\njobs:\n" + jobs + dice.expand(last + (dice.oneIn(3) ? Self.scheduleKey : ""))
    }

    /// Leaves out some members, so that applying it again adds, keeps and prunes services.
    private static func stackFile(name: String, _ dice: Dice) -> String {
        let update = "update: {canaries: <0|0|1>, rollback: <true|false>, progressTimeout: <60s!1s>}"
        let hasStep = !dice.oneIn(3)
        var lines = ["stack: \(name)", "services:"]
        lines.append("- {service: db, image: /i, port: 80<||, volumes: [{name: pg, to: /v}]>}")
        for service in ["web", "worker"] where !dice.oneIn(3) {
            let keys = "instances: <1|2|{min: 0, max: 2}>, \(update), after: \(hasStep ? "<migrate|db>" : "db")"
            lines.append("- {service: \(service), image: /i, port: 80, \(keys)<||, route: {host: a.example.org}>}")
        }
        if hasStep {
            lines.append("steps: [{name: migrate, image: /i<|, after: db><||, datasets: [{name: a, to: /d}]>}]")
        }
        if dice.oneIn(4) { lines.append("volumes: [{name: pg, size: 1MiB}]") }
        return dice.expand(lines.joined(separator: "\n"))
    }

    private func keys(name: String, _ dice: Dice) -> String {
        var keys = ["image: /i", "resources: {\(dice.pick(Self.resources))}"]
        var optional = Self.commonKeys
        if dice.oneIn(2) { keys.append(Self.checkpointKey) }
        switch self {
        case .job, .array, .workflow, .stack:
            keys += ["name: \(name)", dice.pick(Self.objectives), self == .array ? Self.arrayKey : ""]
            optional += Self.startKeys
        case .deadline:
            // These compete for two nodes, so that the leader has to rescue some.
            keys = ["name: urgent-\(dice.below(9))", "image: /i", "resources: {cpus: <2|8>, memory: <1GiB|7GiB>}"]
            keys += ["objective: {cpuTime: <19min|75min>, deadline: 10min}", "constraints: {node: [n1, n2]}"]
            optional = []
        case .schedule:
            keys += ["name: \(name)", Self.scheduleKey, dice.pick(Self.objectives + [Self.arrayKey, Self.gangKey])]
        case .gang:
            keys += ["name: \(name)", Self.gangKey]
            keys.append(
                dice.pick([
                    "", "", Self.arrayKey,
                    "objective: {<runTime: 30s, |!runTime: 1s, |runTime: 365d, >\(Self.deadlineKey)}",
                ])
            )
            optional += Self.startKeys
        case .service where dice.oneIn(3):
            keys = ["service: \(name)", "image: /i", "port: 80", "route: {host: \(name).example.org}"]
            keys += ["instances: <1|{min: 0, max: 1}>", "sleep: {after: 1s}", "volumes: [{name: <a|home>, to: /v}]"]
            optional = []
        case .service: keys += ["service: \(name)", "route: {host: \(name).example.org}"] + Self.serviceKeys
        case .workspace: keys += ["workspace: \(name)", "port: 80", "sleep: {after: <10s!1s|365d>}"]
        case .function:
            keys += ["function: \(name)", "atOnce: <2!1|1000>", "trigger: {folder: /\(name)}", "output: /out"]
            keys += ["batch: {files: <1|2, wait: 5s!500, wait: 1d>}", dice.pick(Self.objectives)]
        }
        if self != .service, self != .workspace { keys += Self.endingKeys.filter { _ in dice.oneIn(3) } }
        return dice.expand((keys + optional.filter { _ in dice.oneIn(7) }).joined(separator: "\n"))
    }
}
