import ClusterModel

/// The current and booked use of each GPU of one machine.
///
/// A `Timeline` only sums GPU fractions, which does not show whether any single device has enough memory left.
struct GPUTimeline: Sendable {
    /// A job's use of one device for an interval.
    struct Hold {
        var job: JobID
        /// The queue node: the machine itself, or the part of it that belongs to a reservation.
        var node: Int
        var account: Int
        /// The GPU memory held, or nil for the whole device.
        var share: ByteCount?
        /// The start of a booking, or minus infinity for a running job.
        var from: Double
        var until: Double

        func end(now: Double) -> Double { max(until, now + Timeline.overdueDelay) }

        func overlaps(_ start: Double, _ end: Double, now: Double) -> Bool { from < end && self.end(now: now) > start }
    }

    /// The most devices that a queue node may use during an interval, which keeps whole devices free for a reservation.
    struct Limit {
        var from: Double
        var until: Double
        var count: Int
    }

    var devices: [GPUDevice] = []
    /// The limits of each queue node.
    var limits: [Int: [Limit]] = [:]
    /// The holds on each device, by device ID.
    private var holds: [String: [Hold]] = [:]

    mutating func add(_ hold: Hold, on ids: [String]) {
        for id in ids { holds[id, default: []].append(hold) }
    }

    mutating func remove(where shouldRemove: (Hold) -> Bool) {
        for id in Array(holds.keys) { holds[id]?.removeAll(where: shouldRemove) }
    }

    func isInUse(_ device: GPUDevice) -> Bool { holds[device.id]?.isEmpty == false }

    /// The first time after `time` at which a hold or a limit ends.
    func nextEnd(after time: Double, now: Double) -> Double {
        let ends: [Double] = holds.values.joined().map { $0.end(now: now) } + limits.values.joined().map(\.until)
        return ends.filter { $0 > time }.min() ?? .infinity
    }

    /// The best `count` devices on which a hold fits for its whole time; nil if there are fewer.
    func choose(_ count: Int, for request: GPURequest, _ new: Hold, maxUnits: Int64, now: Double) -> [GPUDevice]? {
        var chosen: [GPUDevice] = []
        let candidates = request.candidates(among: devices) { peakLoad(on: $0, during: new, now: now) }
        for device in candidates where chosen.count < count && request.units(of: device.memory) <= maxUnits {
            if isWithinLimits(chosen + [device], new, now: now) { chosen.append(device) }
        }
        return chosen.count == count ? chosen : nil
    }

    private func peakLoad(on device: GPUDevice, during new: Hold, now: Double) -> GPULoad {
        let others = (holds[device.id] ?? []).filter { $0.overlaps(new.from, new.until, now: now) }
        var peak = GPULoad()
        // The load rises only where a hold begins.
        for moment in [new.from] + others.map(\.from).filter({ $0 > new.from }) {
            var load = GPULoad()
            for other in others where other.overlaps(moment, moment.nextUp, now: now) {
                // Jobs inside and outside a reservation share no device.
                load.add(
                    share: other.node == new.node ? other.share : nil,
                    isOtherAccount: other.account != new.account
                )
            }
            if peak.jobCount == 0 || load.freeMemory(of: device) < peak.freeMemory(of: device) { peak = load }
        }
        return peak
    }

    private func isWithinLimits(_ chosen: [GPUDevice], _ new: Hold, now: Double) -> Bool {
        for limit in limits[new.node] ?? [] where limit.count < devices.count {
            let start = max(limit.from, new.from)
            let end = min(limit.until, new.until)
            let used = holds.filter { _, all in
                all.contains { $0.node == new.node && $0.overlaps(start, end, now: now) }
            }
            if start < end, Set(used.keys).union(chosen.map(\.id)).count > limit.count { return false }
        }
        return true
    }
}
