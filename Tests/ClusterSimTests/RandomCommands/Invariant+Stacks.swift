import ClusterState
import JobModel

extension Invariant {
    static let ofStacks: [Self] = [
        .job("a live service of a stack is listed by that stack") { job, state in
            guard !job.state.isFinal, job.role == .service, job.specification.stack != nil else { return true }
            return state.stack(of: job)?.status.services.contains { $0.job == job.id } == true
        },
        .job("a stack ends after its services and steps") { job, state in
            guard job.state.isFinal, let status = job.stack else { return true }
            return (status.parts + status.leaving).allSatisfy { state.job($0.job)?.state.isFinal != false }
        },
        .job("a part of a stack is updated after its dependencies") { job, _ in
            guard let status = job.stack, status.update?.kind != .rollback else { return true }
            return status.parts.filter { $0.phase == .running }.allSatisfy { part in
                status.parts.allSatisfy { !part.after.contains($0.name) || $0.phase == .done }
            }
        },
        .job("a step has no container before its turn") { job, state in
            guard job.state.mayHaveContainer, job.instance == nil, let stack = state.stack(of: job) else { return true }
            return stack.status.parts.allSatisfy { $0.job != job.id || $0.phase == .running }
        },
        .job("a version is pending only while its service waits in an update") { job, state in
            guard !job.state.isFinal, job.request == nil, job.service?.pending != nil else { return true }
            let status = state.stack(of: job)?.status
            return status?.update != nil && status?.parts.first { $0.job == job.id }?.phase == .waiting
        },
        .job("a service keeps the versions that its stack can return to") { job, state in
            guard !job.state.isFinal, let service = job.service, let stack = state.stack(of: job) else { return true }
            return stack.status.versions.flatMap { $0.parts ?? [] }.filter { $0.job == job.id }.allSatisfy { part in
                service.versions.contains { $0.number == part.version }
            }
        },
    ]
}

extension ClusterState {
    fileprivate func stack(of job: JobRecord) -> StackView? {
        job.specification.stack.flatMap { stack(named: $0.stack, of: job.submitter) }
    }
}
