internal import Synchronization

/// Recently requested machines that an eventually consistent cloud may not list yet.
///
/// While a machine has an entry here, it may exist even if a listing omits it. Other agents do not know these entries,
/// but find such a machine later by its identity.
final class RecentStarts: Sendable {
    struct Entry {
        /// The cloud's ID for the machine; nil until a response has returned it.
        var id: String?
        let expiry: ContinuousClock.Instant
    }

    private let visibilityDelay: Duration
    private let entries = Mutex<[MachineIdentity: Entry]>([:])

    init(_ timeouts: CloudTimeouts) { visibilityDelay = timeouts.visibilityDelay }

    subscript(machine: MachineIdentity) -> Entry? {
        entries.withLock { $0[machine] }.flatMap { $0.expiry > .now ? $0 : nil }
    }

    func record(_ machine: MachineIdentity, id: String? = nil) {
        let now = ContinuousClock.now
        entries.withLock { entries in
            entries = entries.filter { $0.value.expiry > now }
            entries[machine] = Entry(id: id ?? entries[machine]?.id, expiry: now + visibilityDelay)
        }
    }

    func forget(_ machine: MachineIdentity) { entries.withLock { $0[machine] = nil } }

    /// Turns a start error into `uncertain` while an earlier request may still create the machine.
    func uncertainIfPending(_ error: ProviderError, of machine: MachineIdentity) -> ProviderError {
        self[machine] == nil ? error : error.asUncertain
    }

    /// Throws when a machine that was not found may still appear.
    func requireNotPending(_ machine: MachineIdentity) throws(ProviderError) {
        guard self[machine] != nil else { return }
        throw ProviderError(.uncertain, "machine \(machine.name) was requested a moment ago and is not listed yet")
    }
}
