package import JobModel

/// The resources that each account holds, and its past usage with exponential decay, for fair share.
///
/// An entry changes only when the account's allocation does. In between, usage has a closed form, so every replica
/// computes the same value for any later time.
package struct UsageLedger: Sendable, Codable, Equatable {
    private struct Entry: Sendable, Codable, Equatable {
        var held = Amounts.zero
        var used = Amounts.zero
        var time: Timestamp
    }

    private static let logOfTwo = 0.693_147_180_559_945_3

    package private(set) var halfLife: Duration
    /// The entries by account name.
    private var entries: [String: Entry] = [:]

    package init(halfLife: Duration = .seconds(7 * 86400)) { self.halfLife = halfLife }

    /// The accounts that have any usage, sorted by name.
    package var accounts: [AccountID] { entries.keys.sorted().map(AccountID.init) }

    /// The resources that an account's running jobs have requested.
    package func held(by account: AccountID) -> Amounts { entries[account.rawValue]?.held ?? .zero }

    /// An account's decayed usage in resource-seconds.
    package func used(by account: AccountID, at time: Timestamp) -> Amounts {
        entries[account.rawValue].map { advanced($0, to: time).used } ?? .zero
    }

    /// Records a change of an account's allocation, which may be negative.
    package mutating func add(_ change: Amounts, to account: AccountID, at time: Timestamp) {
        var entry = advanced(entries[account.rawValue] ?? Entry(time: time), to: time)
        // A report may arrive late, so the time since the change is counted too.
        entry.used += change * decay(over: entry.time.seconds - time.seconds).seconds
        entry.held += change
        // Reset the total when no job is left, because a floating-point remainder would accrue usage for ever.
        if entry.held.jobs < 0.5 { entry.held = .zero }
        let units = Double(GPURequest.unitsPerDevice)
        // Adding 0 turns -0.0 into 0.0.
        entry.held.gpus = (entry.held.gpus * units).rounded() / units + 0
        entries[account.rawValue] = entry
    }

    /// Changes the half-life from a moment on.
    package mutating func setHalfLife(_ new: Duration, at time: Timestamp) {
        entries = entries.mapValues { advanced($0, to: time) }
        halfLife = new
    }

    /// Removes accounts that have been idle for 20 half-lives, after which less than a millionth of their usage is
    /// left.
    package mutating func prune(at time: Timestamp) {
        entries = entries.filter { $1.held != .zero || time.seconds - $1.time.seconds < 20 * halfLife.inSeconds }
    }

    private func advanced(_ entry: Entry, to time: Timestamp) -> Entry {
        guard time > entry.time else { return entry }
        let (factor, seconds) = decay(over: time.seconds - entry.time.seconds)
        return Entry(held: entry.held, used: entry.used * factor + entry.held * seconds, time: time)
    }

    /// The factor by which usage decays over an interval, and the integral of that factor, in seconds.
    ///
    /// It uses a Taylor series, because the C library's `exp` may differ in the last bit between replicas.
    private func decay(over seconds: Double) -> (factor: Double, seconds: Double) {
        let halvings = min(seconds / halfLife.inSeconds, 200)
        let remainder = (halvings.rounded(.down) - halvings) * Self.logOfTwo
        var sum = 1.0
        for term in (1...16).reversed() { sum = 1 + sum * remainder / Double(term) }
        let factor = Double(sign: .plus, exponent: -Int(halvings), significand: sum)
        return (factor, (1 - factor) * halfLife.inSeconds / Self.logOfTwo)
    }
}
