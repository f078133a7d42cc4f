internal import Synchronization

/// The machines that were or may have been made a moment ago, and that their cloud may not list yet.
///
/// While one is here, not finding it proves nothing. Another agent does not know of them; what it misses that way
/// carries its mark, and is listed later.
final class RecentStarts: Sendable {
    struct Entry {
        /// Nil when no answer has told it.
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

    /// The error of a start, which is no refusal while the machine may still appear.
    func qualify(_ error: ProviderError, of machine: MachineMark) -> ProviderError {
        self[machine] == nil ? error : error.doubted
    }

    /// Throws when a machine that was not found may still appear.
    func requireSettled(_ machine: MachineMark) throws(ProviderError) {
        guard self[machine] != nil else { return }
        throw ProviderError(.uncertain, "machine \(machine.name) was asked for a moment ago and is not listed yet")
    }
}
