import JobModel

extension JobRecord {
    /// The record without what changes whenever a child starts or ends; a job that runs is returned as it is.
    package var withoutProgressOfChildren: JobRecord {
        guard let flow, !role.runsOnNode, !role.isGang else { return self }
        var record = self
        record.message = ""
        record.stateSince = submitted
        record.progress.ledger = CPULedger()
        record.progress.lost = .zero
        record.resources.allocation = .zero
        record.resources.peakUsage = nil
        record.accounting.meter = nil
        record.datasets = nil
        record.flow?.tasks = flow.tasks?.withoutProgress
        record.flow?.steps = flow.steps.map { _ in [] }
        record.flow?.taskRunTime = nil
        record.flow?.sharedVerdict = nil
        record.flow?.function?.lastCall = 0
        record.flow?.function?.completed = 0
        record.flow?.function?.backlog = 0
        return record
    }
}
