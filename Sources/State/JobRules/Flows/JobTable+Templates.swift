import JobModel
package import StateCore

// Workflows that run on a schedule. Each job of such a workflow is stored as a *template*, a record that never runs.
// Every run gets copies of the templates: the run `etl[3]` consists of jobs such as `etl.fetch[3]`.
extension JobTable {
    /// The records that a run of a schedule is copied from, in topological order.
    package func templates(of schedule: JobRecord) -> [JobRecord] {
        schedule.flow?.templates?.compactMap { records[$0] } ?? [schedule]
    }

    /// The jobs for a new run of a workflow; they are throttled (kept out of the queue) until that run may begin.
    func steps(of run: JobRecord, from templates: [JobRecord], at time: Timestamp) -> [JobRecord] {
        guard let number = run.index else { return [] }
        return templates.map { template in
            var step = template.child(number, id: template.id.child(number), variables: [])
            step.submitted = time
            step.stateSince = time
            step.admission?.reason = "It belongs to \(run.specification.name)."
            step.flow?.parent = run.id
            step.flow?.variables = run.flow?.variables
            step.flow?.isThrottled = true
            step.flow?.tasks = template.specification.array.map {
                TaskTable(count: $0.indices.count, of: template.id.child(number))
            }
            let awaited = template.flow?.awaited?.map { other in
                var awaited = other
                awaited.job = other.job.child(number)
                awaited.name = "\(other.name)[\(number)]"
                return awaited
            }
            step.flow?.awaited = awaited
            step.specification.after = (awaited ?? []).map { .init(job: $0.reference, on: $0.on) }
            step.specification.ifNever = template.specification.ifNever
            step.inheritDeadline(ofWorkflow: run)
            return step
        }
    }

    /// Ends the templates of a schedule that has ended.
    mutating func endTemplates(
        of schedule: JobRecord,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        for template in Array(jobs(in: .templates(of: schedule.id))) {
            var change = JobChange(template, at: time, in: cluster)
            change.record.flow?.removal = schedule.flow?.removal.map { Removal(by: $0.by) }
            change.finish(.scheduleEnded(schedule))
            store(change, into: &acceptance)
        }
    }
}

extension JobRecord {
    /// The refusal of an operation that does not apply to a template.
    package var templateRefusal: Refusal {
        let name = specification.name
        return Refusal(
            .conflict,
            "'\(name)' stands for a job in every run of the workflow '\(name.prefix { $0 != "." })'. Name that "
                + "workflow, or the job of one run, such as '\(name)[1]'."
        )
    }
}
