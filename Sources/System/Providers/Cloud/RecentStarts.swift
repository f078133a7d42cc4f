internal import Synchronization

/// Recently requested machines that an eventually consistent cloud may not list yet.
///
/// While a machine is here, its absence from a listing proves nothing. Other agents do not know these entries, but find
/// such a machine later by its mark.
final class RecentStarts: Sendable {
    struct Entry {
        /// The cloud's ID for the machine; nil until a response has returned it.
        var id: String?
        let end: ContinuousClock.Instant
    }

    private let settlingTime: Duration
    private let entries = Mutex<[MachineMark: Entry]>([:])

    init(_ timeouts: CloudTimeouts) { settlingTime = timeouts.settlingTime }

    subscript(machine: MachineMark) -> Entry? {
        entries.withLock { $0[machine] }.flatMap { $0.end > .now ? $0 : nil }
    }

    func note(_ machine: MachineMark, id: String? = nil) {
        let now = ContinuousClock.now
        entries.withLock { entries in
            entries = entries.filter { $0.value.end > now }
            entries[machine] = Entry(id: id ?? entries[machine]?.id, end: now + settlingTime)
        }
    }

    func forget(_ machine: MachineMark) { entries.withLock { $0[machine] = nil } }

    /// Turns a start error into `uncertain` while an earlier request may still create the machine.
    func qualify(_ error: ProviderError, of machine: MachineMark) -> ProviderError {
        self[machine] == nil ? error : error.asUncertain
    }

    /// Throws when a machine that was not found may still appear.
    func requireSettled(_ machine: MachineMark) throws(ProviderError) {
        guard self[machine] != nil else { return }
        throw ProviderError(.uncertain, "machine \(machine.name) was asked for a moment ago and is not listed yet")
    }
}
