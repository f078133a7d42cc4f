/// What a job takes, a node has or an account may hold; whole numbers, so that sums come back to zero.
package struct ResourceVector: Sendable, Hashable {
    /// Thousandths of a vCPU.
    package var milliCPUs: Int64
    /// Of memory.
    package var memoryBytes: Int64
    /// Millionths of a device.
    package var gpus: Int64
    /// 1 of a job.
    package var jobs: Int64

    package init(milliCPUs: Int64 = 0, memoryBytes: Int64 = 0, gpus: Int64 = 0, jobs: Int64 = 0) {
        self.milliCPUs = milliCPUs
        self.memoryBytes = memoryBytes
        self.gpus = gpus
        self.jobs = jobs
    }

    /// More than anybody has, and still safe to add to.
    package static var unlimited: ResourceVector { ResourceVector(milliCPUs: 1 << 61, memoryBytes: 1 << 61, gpus: 1 << 61, jobs: 1 << 61) }

    /// Whether there is enough of all that it asks for; what it does not ask for may be overdrawn.
    package func fits(_ resources: ResourceVector) -> Bool {
        (milliCPUs <= resources.milliCPUs || milliCPUs == 0) && (memoryBytes <= resources.memoryBytes || memoryBytes == 0)
            && (gpus <= resources.gpus || gpus == 0) && (jobs <= resources.jobs || jobs == 0)
    }

    package static func + (left: ResourceVector, right: ResourceVector) -> ResourceVector { left.combined(with: right, &+) }
    package static func - (left: ResourceVector, right: ResourceVector) -> ResourceVector { left.combined(with: right, &-) }
    package static func += (left: inout ResourceVector, right: ResourceVector) { left = left + right }
    package static func -= (left: inout ResourceVector, right: ResourceVector) { left = left - right }

    static func * (resources: ResourceVector, times: Int) -> ResourceVector {
        resources.combined(with: resources) { amount, _ in min(amount, (1 << 61) / Int64(times)) * Int64(times) }
    }

    /// A job that could use more vCPUs than a node has takes all of them, and an exclusive one all its places for jobs.
    func clamped(to capacity: ResourceVector) -> ResourceVector {
        var need = self
        if need.milliCPUs > capacity.milliCPUs { need.milliCPUs = capacity.milliCPUs }
        if need.jobs == Self.unlimited.jobs { need.jobs = max(1, capacity.jobs) }
        return need
    }

    /// How many times it fits.
    func count(in resources: ResourceVector, atMost limit: Int) -> Int {
        let counts = resources.combined(with: self) { $1 > 0 ? $0 / $1 : .max }
        return Int(min(counts.milliCPUs, counts.memoryBytes, counts.gpus, counts.jobs, Int64(limit)))
    }

    func elementwiseMin(_ other: ResourceVector) -> ResourceVector { combined(with: other) { $0 < $1 ? $0 : $1 } }
    func elementwiseMax(_ other: ResourceVector) -> ResourceVector { combined(with: other) { $0 > $1 ? $0 : $1 } }

    /// The same for amounts within a factor of two.
    var magnitude: ResourceVector { combined(with: self) { amount, _ in Int64(amount.leadingZeroBitCount) } }

    private func combined(with other: ResourceVector, _ operation: (Int64, Int64) -> Int64) -> ResourceVector {
        ResourceVector(
            milliCPUs: operation(milliCPUs, other.milliCPUs),
            memoryBytes: operation(memoryBytes, other.memoryBytes),
            gpus: operation(gpus, other.gpus),
            jobs: operation(jobs, other.jobs)
        )
    }
}

/// Room multiplied by seconds.
package struct Usage: Sendable, Equatable {
    var milliCPUs: Double
    var memoryBytes: Double
    var gpus: Double
    var jobs: Double

    package init(milliCPUs: Double = 0, memoryBytes: Double = 0, gpus: Double = 0, jobs: Double = 0) {
        self.milliCPUs = milliCPUs
        self.memoryBytes = memoryBytes
        self.gpus = gpus
        self.jobs = jobs
    }

    init(_ resources: ResourceVector, for seconds: Double) {
        milliCPUs = Double(resources.milliCPUs) * seconds
        memoryBytes = Double(resources.memoryBytes) * seconds
        gpus = Double(resources.gpus) * seconds
        jobs = Double(resources.jobs) * seconds
    }

    /// The seconds that it takes of the resource of which it takes most.
    func dominantSeconds(of resources: ResourceVector) -> Double {
        func part(_ work: Double, _ amount: Int64) -> Double { amount > 0 ? work / Double(amount) : 0 }
        return max(
            max(part(milliCPUs, resources.milliCPUs), part(memoryBytes, resources.memoryBytes)),
            max(part(gpus, resources.gpus), part(jobs, resources.jobs))
        )
    }

    static func + (left: Usage, right: Usage) -> Usage {
        Usage(
            milliCPUs: left.milliCPUs + right.milliCPUs,
            memoryBytes: left.memoryBytes + right.memoryBytes,
            gpus: left.gpus + right.gpus,
            jobs: left.jobs + right.jobs
        )
    }
    static func * (work: Usage, factor: Double) -> Usage {
        Usage(
            milliCPUs: work.milliCPUs * factor,
            memoryBytes: work.memoryBytes * factor,
            gpus: work.gpus * factor,
            jobs: work.jobs * factor
        )
    }
    static func += (left: inout Usage, right: Usage) { left = left + right }
}
