import ClusterModel
import ControlMessages

// A reservation of all nodes stops the jobs with checkpoints, and they continue by themselves when it ends.
extension StepRunner {
    /// Refuses to go on if a job would lose work, which the reservation would accept, or would not be stopped at all.
    ///
    /// An earlier checkpoint is not enough: it may be hours old, and after a failed one the reservation tries no other.
    func tryCheckpoints(isForced: Bool) async throws(SetupFailure) {
        let api = try api()
        // Instances of services start afresh anyway, and workspaces are put to sleep.
        let jobs = try await api.jobsOnNodes().filter { $0.kind != "service" && $0.state != "stopping" }
        let unstoppable = SetupFailure("has `checkpoint.recovery: fail`, so it cannot be stopped, even with --force")
        let results = await concurrently(jobs, limit: 8) { (job) async throws(SetupFailure) in
            let recovery = try await api.recovery(of: job)
            if recovery == "fail" { throw unstoppable }
            guard !isForced else { return }
            guard recovery == "restore" else {
                throw SetupFailure("has `checkpoint.recovery: \(recovery)`, so it would start again")
            }
            if ["running", "checkpointing"].contains(job.state) { try await api.run(["job", "checkpoint", job.id]) }
        }
        guard results.contains(where: { $0.failure != nil }) else { return }
        // A job that has ended meanwhile loses nothing.
        let remaining = Set(try await api.jobsOnNodes().map(\.id))
        let problems = zip(jobs, results).compactMap { job, result in
            remaining.contains(job.id) ? result.failure?.prefixed("\(job.user)/\(job.name)") : nil
        }
        guard !problems.isEmpty else { return }
        let helpsToForce = !problems.contains { $0.description.hasSuffix(unstoppable.description) }
        let remedy =
            "nothing was stopped; wait for the end of these jobs or cancel them"
            + (helpsToForce ? ", or add --force to lose their work" : "")
        try SetupFailure.throwIfAny(problems.prefix(10) + [SetupFailure(remedy)])
    }

    /// Lets workspaces sleep, so that they need no machine after `resume` until somebody opens them.
    func sleepWorkspaces(isForced: Bool) async throws(SetupFailure) {
        let api = try api()
        let reply: WireWorkspaceListReply = try await api.read(["workspace", "list", "--all-users"])
        // One that is waking may wait for a node for hours. The reservation treats it like a job.
        let awake = reply.workspaces.filter { $0.state == "running" }
        let results = await concurrently(awake, limit: 8) { (workspace) async throws(SetupFailure) in
            try await api.run(["workspace", "stop", workspace.id])
        }
        let failures = zip(awake, results).compactMap { $1.failure?.prefixed("\($0.user)/\($0.name)") }
        guard !failures.isEmpty, !isForced else { return }
        try SetupFailure.throwIfAny(failures + [SetupFailure("these would lose their memory; add --force to go on")])
    }

    func vacateNodes() async throws(SetupFailure) {
        let api = try api()
        let classes = found.cluster.scaling.classes
        // A repeated run may find the quorum gone, because the other nodes have stopped already.
        if found.cluster.isSuspended, classes.allSatisfy(\.isPaused), try await api.jobsOnNodes().isEmpty { return }
        let reserve = ["queue", "reserve", ClusterAnswers.suspension, "--all", "--for=3650d", "--force"]
        // The reservation comes first, since it may be refused, and since it tells `resume` to end the pause.
        try await api.run(reserve)
        if !classes.isEmpty { try await api.run(["scale", "pause"]) }
        var reserved = Set(found.cluster.members.map(\.node))
        let remedy = "cancel them and repeat the command, or undo it with 'godwit cluster resume FILE'"
        try await poll(for: .seconds(900), remedy: remedy) { () async throws(SetupFailure) in
            let jobs = try await api.jobsOnNodes()
            // A machine that was booting has joined since.
            if !reserved.isSuperset(of: jobs.flatMap(\.nodes)) {
                try await api.run(reserve)
                reserved.formUnion(jobs.flatMap(\.nodes))
            }
            return jobs.isEmpty ? nil : "still running: \(listed(jobs.map { "\($0.user)/\($0.name)" }))"
        }
    }

    /// The cluster stops a machine only when its checkpoints and output are on another node.
    func stopAutoscaled() async throws(SetupFailure) {
        let api = try api()
        var answers = ClusterAnswers()
        let remedy = "'godwit scale plan' says why; repeat the command, or undo it with 'godwit cluster resume FILE'"
        try await poll(for: .seconds(900), remedy: remedy) { () async throws(SetupFailure) in
            answers.scaling = try await api.read(["scale", "status"])
            let billed = answers.billedMachines
            // A gateway goes last, because its site's workers hand over their data through it.
            let gateways = answers.scaling.classes.filter(\.isGateway).map(\.name)
            let workers = billed.filter { !gateways.contains($0.className) }
            for machine in workers.isEmpty ? billed : workers where machine.byHand != "stopped" {
                try await api.run(["scale", "stop", machine.name])
            }
            return billed.isEmpty ? nil : "still on: \(listed(billed.map(\.name)))"
        }
    }
}
