internal import JobModel
internal import LinuxSystem

/// Decides when the disk use of isolated containers is measured, and which of them are killed for it.
///
/// Measuring walks whole layers, so it is done only when free space has dropped by enough for a container to exceed its
/// limit.
struct DiskMonitor: Sendable {
    /// The interval between readings of the free space.
    static let period = Duration.milliseconds(200)
    /// The longest interval between measurements.
    ///
    /// Watching the free space is not enough, because one container's deletions can hide another's writes.
    static let maximumInterval = Duration.seconds(30)
    /// A user whose containers use less than this is never blamed for a full disk.
    static let negligibleUse = ByteCount.mebibytes(16)

    /// A container to kill; `limit` is nil if the reason is the node's full disk.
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
    /// The sum of the drops in free space since the last measurement.
    private var writtenSinceMeasurement = ByteCount.zero
    private var lastMeasurement: ContinuousClock.Instant?

    /// The containers that have not been killed.
    var containers: [ContainerID] { entries.filter { !$0.value.isKilled }.keys.sorted { $0.rawValue < $1.rawValue } }

    /// Adds a container; if it has a limit it is measured immediately, because it may start with existing files.
    mutating func add(_ id: ContainerID, of owner: UserID, limit: ByteCount?) {
        entries[id] = Entry(owner: owner, limit: limit)
        if limit != nil { lastMeasurement = nil }
    }

    mutating func remove(_ id: ContainerID) { entries[id] = nil }

    /// Takes a reading of the free space, and says whether to measure now.
    mutating func isDue(free: ByteCount, total: ByteCount, now: ContinuousClock.Instant) -> Bool {
        if let lastFree, free < lastFree { writtenSinceMeasurement = writtenSinceMeasurement + (lastFree - free) }
        lastFree = free
        let isNearLimit = entries.values.contains { entry in
            !entry.isKilled && entry.limit.map { entry.used + writtenSinceMeasurement > $0 } == true
        }
        let isFilling = writtenSinceMeasurement > .zero && free < FileSystem.Space.reserve(of: total)
        guard isNearLimit || isFilling || lastMeasurement.map({ now - $0 >= Self.maximumInterval }) ?? true else {
            return false
        }
        writtenSinceMeasurement = .zero
        lastMeasurement = now
        return true
    }

    /// Records a measurement, and returns the containers to kill.
    ///
    /// A container over its limit is always killed. If the disk is nearly full and some container has grown, the user
    /// with the highest use loses their largest container. Containers without a disk limit are chosen first.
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
        let freeAfterKills = entries.values.filter(\.isKilled).reduce(free) { $0 + $1.used }
        guard hasGrown, freeAfterKills < FileSystem.Space.reserve(of: total),
            let victim = victim(where: { $0.limit == nil }) ?? victim(where: { _ in true })
        else { return found }
        entries[victim]?.isKilled = true
        return found + [Excess(id: victim, used: entries[victim]?.used ?? .zero, limit: nil)]
    }

    private func victim(where isCandidate: (Entry) -> Bool) -> ContainerID? {
        let candidates = containers.compactMap { id in entries[id].map { (id: id, entry: $0) } }
            .filter { isCandidate($0.entry) }
        let totals = Dictionary(candidates.map { ($0.entry.owner, $0.entry.used) }, uniquingKeysWith: +)
        guard let (owner, used) = totals.max(by: { ($0.value, $0.key) < ($1.value, $1.key) }),
            used >= Self.negligibleUse
        else { return nil }
        return candidates.filter { $0.entry.owner == owner }.max { $0.entry.used < $1.entry.used }?.id
    }
}
