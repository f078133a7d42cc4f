import ClusterModel
import ClusterState
import Placement
import Providers

/// What a provider's list says about the machines that the cluster knows, and about others.
struct Inventory {
    /// A list may lack a machine, or lag behind an order, for so long.
    static let settlingTime = Duration.seconds(120)

    let found: [FoundMachine]

    /// What has become of a machine.
    ///
    /// `isOrdered` says that its provider had taken the order before the list was made, `absence` for how long all
    /// lists have lacked it.
    func report(on record: MachineRecord, isOrdered: Bool, absence: Duration) -> MachineReport? {
        let own = entry(of: record)
        switch (record.power, own?.condition) {
        case (.booting, .failed(let why)) where isOrdered: return .failed(why)
        case (.stopping, nil) where isOrdered: return .gone
        // What carries no mark is never gone, only switched off.
        case (.stopping, .suspended) where isOrdered && (record.suspends || own?.mark.token == ""): return .suspended
        case (.stopping, .failed(let why)) where record.suspends: return .failed(why)
        case (.on, .reclaimed), (.draining, .reclaimed): return .reclaimed
        case (.on, .suspended), (.draining, .suspended): return .suspended
        case (.on, nil), (.draining, nil), (.suspended, nil): return absence > Self.settlingTime ? .gone : nil
        default: return nil
        }
    }

    /// What counts of a machine when a list has said `report`; what a call or a fetch has come to is in no list.
    static func merge(_ report: MachineReport?, into known: MachineReport?, of record: MachineRecord) -> MachineReport?
    {
        // Nobody fetches its output again, and it would never go.
        if case .emptied = known { return known }
        return record.power == .on || record.power == .draining ? report : report ?? known
    }

    /// Whether the list has no such machine.
    func lacks(_ record: MachineRecord) -> Bool { entry(of: record) == nil }

    /// Whether a machine runs that was stopped long ago; somebody may have a reason.
    func isAstray(_ record: MachineRecord, now: Timestamp) -> Bool {
        !record.power.isPaid && entry(of: record)?.condition == .running && now - record.since > Self.settlingTime
    }

    /// Machines with this cluster's mark of which a table that is newer than the list knows nothing.
    func orphans(in table: MachineTable) -> [MachineMark] {
        found.filter { $0.condition != .stopping && !$0.mark.token.isEmpty }.map(\.mark).filter {
            table[NodeID(rawValue: $0.name)]?.token != $0.token
        }
    }

    /// Until when orphans are kept: a recovered state may have forgotten machines that hold users' output.
    static func reprieve(after recovery: Recovery?, now: Timestamp) -> Timestamp? {
        guard let end = recovery.map({ $0.time + .seconds(86400) }), now < end else { return nil }
        return end
    }

    private func entry(of record: MachineRecord) -> FoundMachine? {
        found.first { $0.mark.name == record.name.rawValue && ($0.mark.token == record.token || $0.mark.token.isEmpty) }
    }
}
