/// What a job takes, a node has or an account may hold; whole numbers, so that sums come back to zero.
package struct Room: Sendable, Hashable {
    /// Thousandths of a vCPU.
    package var millis: Int64
    /// Of memory.
    package var bytes: Int64
    /// Millionths of a device.
    package var gpus: Int64
    /// 1 of a job.
    package var jobs: Int64

    package init(millis: Int64 = 0, bytes: Int64 = 0, gpus: Int64 = 0, jobs: Int64 = 0) {
        self.millis = millis
        self.bytes = bytes
        self.gpus = gpus
        self.jobs = jobs
    }

    /// More than anybody has, and still safe to add to.
    package static var unlimited: Room { Room(millis: 1 << 61, bytes: 1 << 61, gpus: 1 << 61, jobs: 1 << 61) }

    /// Whether there is enough of all that it asks for; what it does not ask for may be overdrawn.
    package func fits(_ room: Room) -> Bool {
        (millis <= room.millis || millis == 0) && (bytes <= room.bytes || bytes == 0)
            && (gpus <= room.gpus || gpus == 0) && (jobs <= room.jobs || jobs == 0)
    }

    package static func + (left: Room, right: Room) -> Room { left.combined(with: right, &+) }
    package static func - (left: Room, right: Room) -> Room { left.combined(with: right, &-) }
    package static func += (left: inout Room, right: Room) { left = left + right }
    package static func -= (left: inout Room, right: Room) { left = left - right }

    static func * (room: Room, times: Int) -> Room {
        room.combined(with: room) { amount, _ in min(amount, (1 << 61) / Int64(times)) * Int64(times) }
    }

    /// A job that could use more vCPUs than a node has takes all of them, and an exclusive one all its places for jobs.
    func clamped(to capacity: Room) -> Room {
        var need = self
        if need.millis > capacity.millis { need.millis = capacity.millis }
        if need.jobs == Self.unlimited.jobs { need.jobs = max(1, capacity.jobs) }
        return need
    }

    /// How many times it fits.
    func count(in room: Room, atMost limit: Int) -> Int {
        let counts = room.combined(with: self) { $1 > 0 ? $0 / $1 : .max }
        return Int(min(counts.millis, counts.bytes, counts.gpus, counts.jobs, Int64(limit)))
    }

    func least(_ other: Room) -> Room { combined(with: other) { $0 < $1 ? $0 : $1 } }
    func most(_ other: Room) -> Room { combined(with: other) { $0 > $1 ? $0 : $1 } }

    /// The same for amounts within a factor of two.
    var magnitude: Room { combined(with: self) { amount, _ in Int64(amount.leadingZeroBitCount) } }

    private func combined(with other: Room, _ operation: (Int64, Int64) -> Int64) -> Room {
        Room(
            millis: operation(millis, other.millis),
            bytes: operation(bytes, other.bytes),
            gpus: operation(gpus, other.gpus),
            jobs: operation(jobs, other.jobs)
        )
    }
}

/// Room multiplied by seconds.
package struct Usage: Sendable, Equatable {
    var millis: Double
    var bytes: Double
    var gpus: Double
    var jobs: Double

    package init(millis: Double = 0, bytes: Double = 0, gpus: Double = 0, jobs: Double = 0) {
        self.millis = millis
        self.bytes = bytes
        self.gpus = gpus
        self.jobs = jobs
    }

    init(_ room: Room, for seconds: Double) {
        millis = Double(room.millis) * seconds
        bytes = Double(room.bytes) * seconds
        gpus = Double(room.gpus) * seconds
        jobs = Double(room.jobs) * seconds
    }

    /// The seconds that it takes of the resource of which it takes most.
    func seconds(of room: Room) -> Double {
        func part(_ work: Double, _ amount: Int64) -> Double { amount > 0 ? work / Double(amount) : 0 }
        return max(
            max(part(millis, room.millis), part(bytes, room.bytes)),
            max(part(gpus, room.gpus), part(jobs, room.jobs))
        )
    }

    static func + (left: Usage, right: Usage) -> Usage {
        Usage(
            millis: left.millis + right.millis,
            bytes: left.bytes + right.bytes,
            gpus: left.gpus + right.gpus,
            jobs: left.jobs + right.jobs
        )
    }
    static func * (work: Usage, factor: Double) -> Usage {
        Usage(
            millis: work.millis * factor,
            bytes: work.bytes * factor,
            gpus: work.gpus * factor,
            jobs: work.jobs * factor
        )
    }
    static func += (left: inout Usage, right: Usage) { left = left + right }
}
