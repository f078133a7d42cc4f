import ClusterState
import JobFile
import JobModel
import Placement
import QoS
import YAML

// From a file to a command, through the real parsers and the parts of admission that need only the state.
extension RandomCluster {
    /// Draws files until one is admitted.
    func submit(_ workload: Workload) throws {
        for _ in 0..<6 {
            var text = workload.file(dice)
            // `ScalingPlan` simulates every task that can run while a machine boots, which takes seconds per pass.
            if isAutoscaled { text.replace("1-100000", with: "1-200") }
            let document = try YAMLDocument.read(Array(text.utf8))
            guard let command = try? command(for: workload, document, by: dice.user) else { continue }
            try propose(command)
            return
        }
    }

    func submission(of job: JobSpecification, by user: UserID) -> Submission {
        Submission(
            id: JobID(rawValue: "job\(100_000_000 + nextNumber())"),
            specification: job,
            submitter: user,
            time: now
        )
    }

    private func command(for workload: Workload, _ document: DocumentNode, by user: UserID) throws -> Command {
        if let stack = try StackFile(document, folder: "/", now: now) { return try command(for: stack, by: user) }
        if let workflow = try Workflow(document, folder: "/", now: now) { return try command(for: workflow, by: user) }
        let job =
            workload == .workspace
            ? try WorkspaceFile(document).specification(named: "workspace-\(dice.name)", now: now)
            : try JobSpecificationParser.parse(document, folder: "/", now: now)
        var submission = try admit(job, by: user)
        if job.service != nil { return .service(.applyService(submission)) }
        if job.function != nil { return .function(.applyFunction(submission, skipped: nil)) }
        if dice.oneIn(5) { submission.idempotencyKey = dice.name }
        guard job.hasFlow else { return .job(.submit(forecast(submission))) }
        if job.array != nil {
            submission.admission = Placement.admission(
                ofArray: submission,
                mayGuarantee: true,
                in: state,
                suspects: silent,
                now: now
            )
        }
        return .flow(.submitTogether(first: submission, others: []))
    }

    private func command(for workflow: Workflow, by user: UserID) throws -> Command {
        var job = JobSpecification(name: workflow.name, kind: .batch, image: workflow.jobs[0].image)
        job.schedule = workflow.schedule
        var parent = submission(of: job, by: user)
        parent.flow = try flow(of: job, after: [])
        var steps: [Submission] = []
        for job in workflow.jobs {
            var step = try admit(job, by: user, after: steps)
            step.flow?.parent = parent.id
            if workflow.schedule != nil { step.flow?.isTemplate = true }
            steps.append(step)
        }
        if workflow.schedule == nil {
            parent.flow?.steps = steps.map { WorkflowStep(job: $0.id, name: $0.specification.name) }
        } else {
            parent.flow?.templates = steps.map(\.id)
        }
        return .flow(.submitTogether(first: parent, others: steps))
    }

    private func command(for file: StackFile, by user: UserID) throws -> Command {
        let stack = state.stack(named: file.name, of: user)
        let id = JobID(rawValue: "job\(100_000_000 + nextNumber())")
        var application = StackApplication(id: id, name: file.name, owner: user, time: now)
        application.replacing = stack?.status.newest ?? 0
        application.prunes = dice.oneIn(2)
        application.volumes = file.volumes.map {
            StackVolume(name: $0.name, quota: .mebibytes(1), storage: nil, isExempt: true)
        }
        for member in file.members {
            let existing = stack?.services.first { $0.record.specification.stack?.name == member.name }
            let content: StackApplication.Entry.Content
            if let existing, dice.oneIn(2) {
                let version = existing.status.pending ?? existing.status.target
                content = .unchanged(service: existing.record.id, version: version)
            } else {
                let new = try admit(member.specification, by: user)
                let isStep = new.specification.service == nil
                content = isStep ? .step(new) : .service(new, replacing: existing?.status.target ?? 0)
            }
            application.entries.append(.init(name: member.name, after: member.after, content: content))
        }
        return .service(.applyStack(application))
    }

    private func admit(
        _ written: JobSpecification,
        by user: UserID,
        after earlier: [Submission] = []
    ) throws -> Submission {
        var job = try state.shares.admit(written, of: user, isAdministrator: dice.oneIn(2), at: now)
        job = state.estimated(job, of: user, at: now)
        if job.reusesContainer, state.assignsAddress(to: job, of: user) {
            job.container.isIsolated = true
            job.network = JobSpecification.Network()
        }
        if job.usesDatasets, job.after.isEmpty, job.schedule == nil {
            job.allowedSites = try state.pins(of: job, for: user, at: now).sites
        }
        // Other jobs skip this check, as if they had been admitted just before the service.
        if job.service != nil { job = try state.admitVolumeWriter(job, of: user) }
        var submission = submission(of: try state.admitVolumes(of: job, for: user), by: user)
        submission.flow = try flow(of: job, after: earlier)
        return submission
    }

    private func flow(of job: JobSpecification, after earlier: [Submission]) throws -> Flow {
        var flow = Flow()
        flow.awaited = try job.after.nilIfEmpty?.map { dependency in
            let sibling = earlier.first { $0.specification.name == dependency.job }
            var awaited = DependencyStatus(
                job: try sibling?.id ?? state.resolve(dependency.job).id,
                name: dependency.job,
                on: dependency.on
            )
            if let record = state.job(awaited.job) { try awaited.update(from: record) }
            return awaited
        }
        if let schedule = job.schedule {
            guard let due = try Recurrence(text: schedule.when).first(at: now, in: nil) else {
                throw Refusal(.invalid, "The schedule has no future run.")
            }
            flow.schedule = ScheduleStatus(due: due, zone: nil)
        }
        return flow
    }

    /// Adds the verdict on a single job; an infeasible one is submitted too, as users can force that.
    private func forecast(_ submission: Submission) -> Submission {
        let job = submission.specification
        var scheduler = Scheduler()
        scheduler.sync(to: state, suspects: silent, now: now)
        // What `job list` asks of the same scheduler; it must not trap.
        _ = scheduler.waitReasons(for: state.waitingJobs.map(\.id))
        let prospect = scheduler.dryRun(of: job, by: submission.submitter, limit: 8)
        let node = prospect.start?.node ?? prospect.eventualNode ?? permanentNodes[0]
        let answer = QoSController().admit(
            JobView(id: submission.id, specification: job, submitted: now),
            among: state.jobsLeft(on: node).map {
                JobView(id: $0.id, specification: $0.specification, submitted: $0.submitted)
            },
            capacity: state.node(node)?.vcpus ?? 1,
            now: now
        )
        var forecast = SubmissionForecast(AdmissionSummary(answer), prospect)
        forecast.reviseVerdict(for: job, by: submission.submitter, in: state, suspects: silent, now: now)
        var judged = submission
        judged.flow = nil
        judged.admission = forecast.admission
        return judged
    }
}
