package import JobModel

/// A quantity of each resource.
///
/// When it represents usage, the unit is resource-seconds.
package struct Amounts: Sendable, Codable, Hashable, AdditiveArithmetic {
    /// The number of vCPUs, which may be fractional.
    package var vcpus: Double
    /// The memory in bytes.
    package var memory: Double
    /// The number of GPUs.
    ///
    /// A shared GPU counts as the job's fraction of its memory.
    package var gpus: Double
    /// The number of jobs.
    package var jobs: Double

    /// No resources.
    package static let zero = Amounts()

    package init(vcpus: Double = 0, memory: Double = 0, gpus: Double = 0, jobs: Double = 0) {
        self.vcpus = vcpus
        self.memory = memory
        self.gpus = gpus
        self.jobs = jobs
    }

    /// The resources that one job requests.
    ///
    /// A GPU share counts as the smallest possible fraction until its device is known.
    package init(_ resources: JobSpecification.Resources) {
        let memory = Double(resources.memory?.rawValue ?? 0)
        let gpus = resources.gpuShare == nil ? Double(resources.gpus) : 1 / Double(GPURequest.unitsPerDevice)
        self.init(vcpus: resources.cpus.rawValue, memory: memory, gpus: gpus, jobs: 1)
    }

    /// The total for a multi-node job with `count` members of this size, which still counts as one job.
    package func totalForGang(_ count: Int) -> Amounts {
        var total = self * Double(count)
        total.jobs = jobs
        return total
    }

    package static func + (left: Self, right: Self) -> Self {
        Amounts(
            vcpus: left.vcpus + right.vcpus,
            memory: left.memory + right.memory,
            gpus: left.gpus + right.gpus,
            jobs: left.jobs + right.jobs
        )
    }

    package static func - (left: Self, right: Self) -> Self { left + right * -1 }

    package static func * (left: Self, factor: Double) -> Self {
        Amounts(
            vcpus: left.vcpus * factor,
            memory: left.memory * factor,
            gpus: left.gpus * factor,
            jobs: left.jobs * factor
        )
    }

    /// The dominant share: the largest fraction of any resource's capacity.
    package func dominantShare(of capacity: Amounts) -> Double {
        func part(_ amount: Double, _ whole: Double) -> Double { whole > 0 ? amount / whole : 0 }
        return max(0, part(vcpus, capacity.vcpus), part(memory, capacity.memory), part(gpus, capacity.gpus))
    }

    /// Whether the capacity covers each resource.
    package func fits(into capacity: Amounts) -> Bool {
        vcpus <= capacity.vcpus + 1e-6 && memory <= capacity.memory && gpus <= capacity.gpus
    }
}
