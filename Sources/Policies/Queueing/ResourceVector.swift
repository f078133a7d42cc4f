/// Amounts of CPU, memory, GPUs and job slots: a job's request, a node's capacity or an account's quota.
///
/// The amounts are integers, so that allocating and releasing them leaves no rounding error.
package struct ResourceVector: Sendable, Hashable {
    /// Thousandths of a vCPU.
    package var milliCPUs: Int64
    /// Bytes of memory.
    package var memoryBytes: Int64
    /// Millionths of a GPU.
    package var gpus: Int64
    /// Job slots, of which an ordinary job takes one.
    package var jobs: Int64

    package init(milliCPUs: Int64 = 0, memoryBytes: Int64 = 0, gpus: Int64 = 0, jobs: Int64 = 0) {
        self.milliCPUs = milliCPUs
        self.memoryBytes = memoryBytes
        self.gpus = gpus
        self.jobs = jobs
    }

    /// An amount above any real capacity, which can still be added to without overflow.
    package static var unlimited: ResourceVector {
        ResourceVector(milliCPUs: 1 << 61, memoryBytes: 1 << 61, gpus: 1 << 61, jobs: 1 << 61)
    }

    /// Whether this request fits into `resources`.
    ///
    /// A resource that this request does not need is ignored, even if its free amount is negative.
    package func fits(_ resources: ResourceVector) -> Bool {
        (milliCPUs <= resources.milliCPUs || milliCPUs == 0)
            && (memoryBytes <= resources.memoryBytes || memoryBytes == 0)
            && (gpus <= resources.gpus || gpus == 0) && (jobs <= resources.jobs || jobs == 0)
    }

    package static func + (left: ResourceVector, right: ResourceVector) -> ResourceVector {
        left.combined(with: right, &+)
    }
    package static func - (left: ResourceVector, right: ResourceVector) -> ResourceVector {
        left.combined(with: right, &-)
    }
    package static func += (left: inout ResourceVector, right: ResourceVector) { left = left + right }
    package static func -= (left: inout ResourceVector, right: ResourceVector) { left = left - right }

    static func * (resources: ResourceVector, times: Int) -> ResourceVector {
        resources.combined(with: resources) { amount, _ in min(amount, (1 << 61) / Int64(times)) * Int64(times) }
    }

    /// Adapts a request to a node: CPU is capped at the node's capacity, and an exclusive job takes all job slots.
    func clamped(to capacity: ResourceVector) -> ResourceVector {
        var need = self
        if need.milliCPUs > capacity.milliCPUs { need.milliCPUs = capacity.milliCPUs }
        if need.jobs == Self.unlimited.jobs { need.jobs = max(1, capacity.jobs) }
        return need
    }

    /// How many copies of this request fit into `resources`.
    func count(in resources: ResourceVector, atMost limit: Int) -> Int {
        let counts = resources.combined(with: self) { $1 > 0 ? $0 / $1 : .max }
        return Int(min(counts.milliCPUs, counts.memoryBytes, counts.gpus, counts.jobs, Int64(limit)))
    }

    func elementwiseMin(_ other: ResourceVector) -> ResourceVector { combined(with: other) { $0 < $1 ? $0 : $1 } }
    func elementwiseMax(_ other: ResourceVector) -> ResourceVector { combined(with: other) { $0 > $1 ? $0 : $1 } }

    /// A key that is equal for vectors whose amounts lie between the same powers of two.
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

/// Resources integrated over time, in the units of ``ResourceVector`` times seconds.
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

    /// The seconds that `resources` would need to supply this usage, as determined by the dominant (scarcest) resource.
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
