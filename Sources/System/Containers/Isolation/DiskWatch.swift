internal import JobModel
internal import LinuxSystem

/// Decides when the disk use of isolated containers is measured, and which of them are killed for it.
///
/// Measuring reads whole layers, so it is done only when the file system has lost enough space for one to be too large.
struct DiskWatch: Sendable {
    /// Between two readings of the free space.
    static let period = Duration.milliseconds(200)
    /// Between two measurements at most: what one container deletes can hide what another writes.
    static let longestPause = Duration.seconds(30)
    /// A user whose containers take less is not who has filled a disk.
    static let negligible = ByteCount.mebibytes(16)

    /// A container to kill; `limit` is nil when that is for the node's sake.
    struct Excess: Equatable {
        var id: ContainerID
        var used: ByteCount
        var limit: ByteCount?
    }

    private struct Entry {
        var owner: UserID
        var limit: ByteCount?
        var used = ByteCount.zero
        var isKilled = false
    }

    private var entries: [ContainerID: Entry] = [:]
    private var lastFree: ByteCount?
    /// Space that was lost since the last measurement.
    private var written = ByteCount.zero
    private var measured: ContinuousClock.Instant?

    /// Those that still run.
    var containers: [ContainerID] { entries.filter { !$0.value.isKilled }.keys.sorted { $0.rawValue < $1.rawValue } }

    /// One with a limit is measured at once, since it may have brought files along.
    mutating func add(_ id: ContainerID, of owner: UserID, limit: ByteCount?) {
        entries[id] = Entry(owner: owner, limit: limit)
        if limit != nil { measured = nil }
    }

    mutating func remove(_ id: ContainerID) { entries[id] = nil }

    /// Takes a reading of the free space, and says whether to measure now.
    mutating func isDue(free: ByteCount, total: ByteCount, now: ContinuousClock.Instant) -> Bool {
        if let lastFree, free < lastFree { written = written + (lastFree - free) }
        lastFree = free
        let isNearLimit = entries.values.contains { entry in
            !entry.isKilled && entry.limit.map { entry.used + written > $0 } == true
        }
        let isFilling = written > .zero && free < FileSystem.Space.reserve(of: total)
        guard isNearLimit || isFilling || measured.map({ now - $0 >= Self.longestPause }) ?? true else { return false }
        written = .zero
        measured = now
        return true
    }

    /// Takes a measurement, and gives the containers to kill.
    ///
    /// On a disk that is nearly full, the user whose containers take most loses the largest of them. Those without a
    /// reservation go first, and none goes unless one grows.
    mutating func excesses(among uses: [ContainerID: ByteCount], free: ByteCount, total: ByteCount) -> [Excess] {
        var found = [Excess]()
        var hasGrown = false
        for id in containers {
            guard let used = uses[id], var entry = entries[id] else { continue }
            hasGrown = hasGrown || used > entry.used
            entry.used = used
            if let limit = entry.limit, used > limit {
                entry.isKilled = true
                found.append(Excess(id: id, used: used, limit: limit))
            }
            entries[id] = entry
        }
        let soonFree = entries.values.filter(\.isKilled).reduce(free) { $0 + $1.used }
        guard hasGrown, soonFree < FileSystem.Space.reserve(of: total),
            let victim = victim(where: { $0.limit == nil }) ?? victim(where: { _ in true })
        else { return found }
        entries[victim]?.isKilled = true
        return found + [Excess(id: victim, used: entries[victim]?.used ?? .zero, limit: nil)]
    }

    private func victim(where isCandidate: (Entry) -> Bool) -> ContainerID? {
        let candidates = containers.compactMap { id in entries[id].map { (id: id, entry: $0) } }
            .filter { isCandidate($0.entry) }
        let totals = Dictionary(candidates.map { ($0.entry.owner, $0.entry.used) }, uniquingKeysWith: +)
        guard let (owner, used) = totals.max(by: { ($0.value, $0.key) < ($1.value, $1.key) }), used >= Self.negligible
        else { return nil }
        return candidates.filter { $0.entry.owner == owner }.max { $0.entry.used < $1.entry.used }?.id
    }
}
