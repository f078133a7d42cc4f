import ClusterModel
import ClusterState
import Placement
import Providers

/// Compares a provider's list of machines with the cluster's records.
struct Inventory {
    /// How long a provider's list may omit a machine or lag behind a request.
    static let listingGracePeriod = Duration.seconds(120)

    let listedMachines: [ProviderMachine]

    /// The change of a machine's state that the list shows, if any.
    ///
    /// `wasAccepted` means that the provider accepted the request before it made the list. `absence` is how long the
    /// machine has been missing from every list.
    func report(on record: MachineRecord, wasAccepted: Bool, absence: Duration) -> MachineReport? {
        let listedMachine = entry(of: record)
        switch (record.power, listedMachine?.condition) {
        case (.booting, .failed(let why)) where wasAccepted: return .failed(why)
        case (.stopping, nil) where wasAccepted: return .gone
        // A machine without the cluster's tag is never destroyed, only switched off.
        case (.stopping, .suspended) where wasAccepted && (record.suspends || listedMachine?.identity.token == ""):
            return .suspended
        case (.stopping, .failed(let why)) where record.suspends: return .failed(why)
        case (.on, .reclaimed), (.draining, .reclaimed): return .reclaimed
        case (.on, .suspended), (.draining, .suspended): return .suspended
        case (.on, nil), (.draining, nil), (.suspended, nil): return absence > Self.listingGracePeriod ? .gone : nil
        default: return nil
        }
    }

    /// Combines a report derived from the provider's list with the previous report about the machine.
    ///
    /// The previous report may come from a provider call or from fetching the machine's job output.
    static func merge(_ report: MachineReport?, into known: MachineReport?, of record: MachineRecord) -> MachineReport?
    {
        // Keep `emptied`, which says that the job output was fetched. The fetch happens only once, and without that
        // report the machine would never be stopped.
        if case .outputEvacuated = known { return known }
        return record.power == .on || record.power == .draining ? report : report ?? known
    }

    /// Whether the machine is missing from the provider's list.
    func lacks(_ record: MachineRecord) -> Bool { entry(of: record) == nil }

    /// Whether a machine is running although it was stopped long ago; somebody may have started it by hand.
    func runsUnexpectedly(_ record: MachineRecord, now: Timestamp) -> Bool {
        !record.power.isBilled && entry(of: record)?.condition == .running
            && now - record.since > Self.listingGracePeriod
    }

    /// The machines with this cluster's tag that have no record; `table` must be newer than the list.
    func orphans(in table: MachineTable) -> [MachineIdentity] {
        listedMachines.filter { $0.condition != .stopping && !$0.identity.token.isEmpty }.map(\.identity).filter {
            table[NodeID(rawValue: $0.name)]?.token != $0.token
        }
    }

    /// The time until which orphans are spared after a cluster recovery, or nil if they may be destroyed now.
    ///
    /// The recovered state may have no record of machines that still hold users' output.
    static func orphanGraceEnd(after recovery: Recovery?, now: Timestamp) -> Timestamp? {
        guard let end = recovery.map({ $0.time + .seconds(86400) }), now < end else { return nil }
        return end
    }

    private func entry(of record: MachineRecord) -> ProviderMachine? {
        listedMachines.first {
            $0.identity.name == record.name.rawValue && ($0.identity.token == record.token || $0.identity.token.isEmpty)
        }
    }
}
