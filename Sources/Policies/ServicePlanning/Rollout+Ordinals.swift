import ClusterState
import JobModel

// The slots of a service whose instances have volumes of their own, and so cannot stand in for each other.
extension Rollout {
    /// Gives ordinals to the slots of the versions that have volumes for each instance.
    func withOrdinals(_ slots: [Slot], _ candidates: [JobRecord]) -> [Slot] {
        let numbered = [status.target, fallbackVersion].compactMap(\.self).filter { version in
            state.template(of: service, version: version)?.specification.instanceVolumes.isEmpty == false
        }
        guard !numbered.isEmpty else { return slots }
        if status.update?.phase == .paused, let stable = fallbackVersion, numbered.count == 2 {
            // Each ordinal keeps its version, and a missing one gets the stable version.
            let updated = Set(candidates.filter { $0.instance?.version == status.target }.map(\.instance?.ordinal))
            let count = service.isRemoving ? 0 : max(0, status.desired)
            return (0..<count).map { Slot(version: updated.contains($0) ? status.target : stable, ordinal: $0) }
        }
        var result = slots
        for (ordinal, index) in slots.indices.filter({ numbered.contains(slots[$0].version) }).enumerated() {
            result[index].ordinal = ordinal
        }
        return result
    }

    /// The empty slots whose instances can be added now.
    ///
    /// Instances with ordinals are added one in each pass, since the volumes of one may leave no room for the next.
    /// The state gives it the lowest free ordinal, which is that of the slot.
    func fillableSlots(of matching: Matching) -> [Slot] {
        guard matching.emptySlots.contains(where: { $0.ordinal != nil }) else { return matching.emptySlots }
        let used = Set(service.instances.compactMap(\.instance?.ordinal))
        guard let slot = matching.emptySlots.first(where: { $0.ordinal.map(used.contains) != true }) else { return [] }
        let refusal = slot.ordinal.flatMap {
            state.volumeRefusal(for: service.record, version: slot.version, ordinal: $0, at: now)
        }
        return refusal == nil ? [slot] : []
    }
}
