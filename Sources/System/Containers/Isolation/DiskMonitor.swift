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
    /// A user whose containers have grown by less than this is never blamed for a full disk.
    static let negligibleUse = ByteCount.mebibytes(16)

    /// A container to kill; `limit` is nil if the reason is the node's full disk.
    struct Excess: Equatable {
        var id: ContainerID
        var used: ByteCount
        var limit: ByteCount?
        /// Whether something else has filled the disk.
        var isNodeFault = false
    }

    private struct Entry {
        var owner: UserID
        var limit: ByteCount?
        /// The most free space that the container has seen, and its own use at that time.
        var best: (free: ByteCount, used: ByteCount)
        var used = ByteCount.zero
        /// Its use at the first measurement below the reserve; nil while the disk has room.
        var usedAtShortage: ByteCount?
        var isKilled = false

        var growth: ByteCount { max(.zero, used - best.used) }
        var takenFromReserve: ByteCount { max(.zero, used - (usedAtShortage ?? used)) }
    }

    private var entries: [ContainerID: Entry] = [:]
    private var lastFree: ByteCount?
    /// The sum of the drops in free space since the last measurement.
    private var writtenSinceMeasurement = ByteCount.zero
    private var lastMeasurement: ContinuousClock.Instant?

    /// The containers that have not been killed.
    var containers: [ContainerID] { entries.filter { !$0.value.isKilled }.keys.sorted { $0.rawValue < $1.rawValue } }

    /// Adds a container that has started with `free` space left; nil means that it already has files.
    ///
    /// Such a container is measured immediately, and so is one with a limit, which its input files may exceed.
    mutating func add(_ id: ContainerID, of owner: UserID, limit: ByteCount?, free: ByteCount?) {
        entries[id] = Entry(owner: owner, limit: limit, best: (free ?? .bytes(-1), .zero))
        if limit != nil || free == nil { lastMeasurement = nil }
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

    /// Takes a reading above the reserve, for a caller that measures only below it.
    mutating func noteRoom(free: ByteCount) {
        lastFree = free
        for (id, entry) in entries where entry.usedAtShortage != nil { entries[id]?.usedAtShortage = nil }
    }

    /// Records a measurement, and returns the containers to kill.
    ///
    /// A container over its limit is always killed. On a nearly full disk, a user whose growing containers explain the
    /// shortage loses one of them. Otherwise a container is killed only to save the rest of the reserve.
    mutating func excesses(among uses: [ContainerID: ByteCount], free: ByteCount, total: ByteCount) -> [Excess] {
        let reserve = FileSystem.Space.reserve(of: total)
        var found = [Excess]()
        var growingOwners = Set<UserID>()
        for id in containers {
            guard let used = uses[id], var entry = entries[id] else { continue }
            if used > entry.used { growingOwners.insert(entry.owner) }
            entry.used = used
            if free >= entry.best.free { entry.best = (free, used) }
            entry.usedAtShortage = free < reserve ? entry.usedAtShortage ?? used : nil
            if let limit = entry.limit, used > limit {
                entry.isKilled = true
                found.append(Excess(id: id, used: used, limit: limit))
            }
            entries[id] = entry
        }
        let freeAfterKills = entries.values.filter(\.isKilled).reduce(free) { $0 + $1.used }
        guard freeAfterKills < reserve,
            let victim = culprit(among: growingOwners, free: free, total: total) ?? threat(to: reserve),
            let excess = verdict(on: victim, free: free, total: total)
        else { return found }
        entries[victim]?.isKilled = true
        return found + [excess]
    }

    /// Says whether a container that cannot go on for lack of space is to blame; nil if it is not monitored.
    ///
    /// It is to blame if its owner's containers took at least half of the space that has gone during its life.
    func verdict(on id: ContainerID, free: ByteCount, total: ByteCount) -> Excess? {
        guard let entry = entries[id], !entry.isKilled else { return nil }
        // What a job writes within its limit does not count against the owner's jobs without one.
        let growth = living.filter { $0.entry.owner == entry.owner && ($0.entry.limit == nil) == (entry.limit == nil) }
            .reduce(ByteCount.zero) { $0 + $1.entry.growth }
        let least = max(Self.negligibleUse, Self.margin(of: FileSystem.Space.reserve(of: total)))
        let isToBlame = growth >= least && growth + growth >= entry.best.free - free
        return Excess(id: id, used: entry.used, isNodeFault: !isToBlame)
    }

    private var living: [(id: ContainerID, entry: Entry)] {
        containers.compactMap { id in entries[id].map { (id: id, entry: $0) } }
    }

    /// How much of the reserve the containers may take before one of them has to leave.
    private static func margin(of reserve: ByteCount) -> ByteCount { .bytes(reserve.rawValue / 4) }

    /// The container without a limit that has grown most, of a user who is to blame for the shortage.
    private func culprit(among owners: Set<UserID>, free: ByteCount, total: ByteCount) -> ContainerID? {
        let candidates = Dictionary(grouping: living.filter { $0.entry.limit == nil }, by: \.entry.owner)
            .filter { owners.contains($0.key) }
            .compactMap { $0.value.max { $0.entry.growth < $1.entry.growth } }
            .filter { verdict(on: $0.id, free: free, total: total)?.isNodeFault == false }
        return candidates.max { ($0.entry.growth, $0.id.rawValue) < ($1.entry.growth, $1.id.rawValue) }?.id
    }

    /// The container that must leave because the containers together keep taking from the reserve.
    private func threat(to reserve: ByteCount) -> ContainerID? {
        let all = living
        guard all.reduce(ByteCount.zero, { $0 + $1.entry.takenFromReserve }) > Self.margin(of: reserve),
            let fastest = all.max(by: { $0.entry.takenFromReserve < $1.entry.takenFromReserve })
        else { return nil }
        guard fastest.entry.limit != nil else { return fastest.id }
        // That container has reserved its space, so a large one that has not leaves first.
        let unlimited = all.filter { $0.entry.limit == nil && $0.entry.used > Self.margin(of: reserve) }
        return (unlimited.max { $0.entry.used < $1.entry.used } ?? fastest).id
    }
}
