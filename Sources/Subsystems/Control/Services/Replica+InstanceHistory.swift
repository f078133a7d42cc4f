import ClusterState
import JobModel
import Replication

extension Replica {
    /// History is read for this many of a service's oldest live instances, and for this many of its newest instances.
    private static let instanceLimit = 32
    /// The maximum number of events per instance, so that an instance in a crash loop does not hide the others.
    private static let eventLimit = 4

    /// The last restarts, migrations, warnings and ends of a service's instances; empty for any other job.
    nonisolated func instanceHistory(of service: JobRecord) async throws -> [NumberedDecision] {
        guard let lastIndex = service.service?.lastInstance, lastIndex > 0 else { return [] }
        let liveIndices = await state.jobs(in: .children(of: service.id)).prefix(Self.instanceLimit).compactMap(\.index)
        var history: [NumberedDecision] = []
        for index in Set(liveIndices).union((1...lastIndex).suffix(Self.instanceLimit)) {
            let events = try await decisions(of: service.id.child(index), limit: 200).filter(\.decision.concernsService)
            for event in events.suffix(Self.eventLimit) {
                var decision = event.decision
                decision.sentence = "\(service.specification.name)[\(index)]: \(decision.sentence)"
                history.append(NumberedDecision(sequence: event.sequence, decision: decision))
            }
        }
        return history
    }
}

extension Decision {
    fileprivate var concernsService: Bool {
        [.restarted, .migrated, .warned, .completed, .failed, .cancelled].contains(kind)
            || cause.code.rawValue == "retired"
    }
}
