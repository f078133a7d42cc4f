import JobModel
package import QoS

/// A fluid model of a node's CPU, which jobs share by cgroup weight, each up to its parallelism.
///
/// The model has no time slices or caches, and never leaves a CPU idle that a job could use. Weights are rounded like
/// real cgroup weights.
/// Time advances from event to event, so results do not depend on the caller's step size.
package struct NodeSimulator: Sendable {
    /// A job on the node, and its progress.
    package struct HostedJob: Sendable {
        package let job: SimulatedJob
        /// CPU seconds since it arrived on its first node.
        package fileprivate(set) var consumed = 0.0
        /// Virtual time at which its last segment was over; nil while it runs.
        package fileprivate(set) var ended: Double?
        package fileprivate(set) var iterations: [MeasuredIteration] = []
        /// The time at which the current iteration began, after its start overhead; nil between iterations.
        package fileprivate(set) var iterationBegan: Double?
        /// CPU seconds that it used in the last step.
        package fileprivate(set) var stepUsage = 0.0
        /// The seconds of the last step in which the job waited for CPU, as PSI counts them.
        package fileprivate(set) var stepStallSeconds = 0.0
        /// The vCPUs that the job is guaranteed under contention, from which `weight` is derived.
        package var allocation: Double
        var weight: Double
        /// A CPU limit, or nil if the allocation is only a guarantee.
        var ceiling: Double?
        fileprivate var segment = 0
        /// What is left of the current segment, in CPU seconds or seconds.
        fileprivate var remaining = 0.0
        fileprivate var iterationConsumed = 0.0
        fileprivate var iterationAvailable = 0.0

        fileprivate var usableVCPUs: Double {
            guard ended == nil, segment < job.segments.count,
                case .compute(_, let width) = job.segments[segment]
            else { return 0 }
            return ceiling.map { min($0, width) } ?? width
        }
    }

    /// The node's vCPUs.
    package let capacity: Double
    package private(set) var hostedJobs: [HostedJob] = []
    /// The current virtual time, in seconds.
    package private(set) var time: Double
    /// vCPU seconds of the last step that nobody used.
    package private(set) var stepIdle = 0.0
    /// The part of `stepIdle` that a job with a deadline could have used.
    package private(set) var stepWasted = 0.0

    /// Creates an empty node whose clock starts at `time`.
    package init(capacity: Double, time: Double = 0) {
        self.capacity = capacity
        self.time = time
    }

    /// Adds a job, which competes for CPU with the given allocation from now on.
    package mutating func add(_ job: SimulatedJob, allocation: Double) {
        hostedJobs.append(HostedJob(job: job, allocation: allocation, weight: 0))
        beginSegment(hostedJobs.count - 1)
        set(allocation: allocation, of: hostedJobs.count - 1)
    }

    /// Removes a job for migration, which shifts the indices of later jobs.
    package mutating func remove(_ index: Int) -> HostedJob { hostedJobs.remove(at: index) }

    /// Continues a job that was taken off another node at the same moment.
    package mutating func insert(_ resident: HostedJob) { hostedJobs.append(resident) }

    /// Writes a job's cgroup weight; with `isCeiling` its quota too.
    package mutating func set(allocation: Double, of index: Int, isCeiling: Bool = false) {
        hostedJobs[index].allocation = allocation
        hostedJobs[index].weight = Double(
            CgroupWeights.shares(VCPUCount(allocation), capacity: VCPUCount(capacity))
        )
        let quota = hostedJobs[index].job.declared.cpuLimit?.rawValue
        hostedJobs[index].ceiling = isCeiling ? min(allocation, quota ?? allocation) : quota
    }

    /// Advances virtual time.
    package mutating func advance(_ seconds: Double) {
        for index in hostedJobs.indices {
            hostedJobs[index].stepUsage = 0
            hostedJobs[index].stepStallSeconds = 0
        }
        stepIdle = 0
        stepWasted = 0
        var left = seconds
        while left > 1e-12 {
            let widths = hostedJobs.map(\.usableVCPUs)
            let rates = FluidSchedule.maxMinShares(capacity, weights: hostedJobs.map(\.weight), limits: widths)
            let step = min(left, segmentEnd(rates: rates, widths: widths))
            recordUsage(step, rates: rates, widths: widths)
            time += step
            left -= step
            for index in hostedJobs.indices where hostedJobs[index].ended == nil && hostedJobs[index].remaining <= 1e-9
            {
                hostedJobs[index].segment += 1
                beginSegment(index)
            }
        }
    }

    /// The seconds until some job's current segment ends at the current weights; infinite on an empty node.
    package var nextChange: Double {
        let widths = hostedJobs.map(\.usableVCPUs)
        let rates = FluidSchedule.maxMinShares(capacity, weights: hostedJobs.map(\.weight), limits: widths)
        return segmentEnd(rates: rates, widths: widths)
    }

    private func segmentEnd(rates: [Double], widths: [Double]) -> Double {
        var seconds = Double.infinity
        for index in hostedJobs.indices where hostedJobs[index].ended == nil {
            if widths[index] == 0 {
                seconds = min(seconds, max(hostedJobs[index].remaining, 0))
            } else if rates[index] > 0 {
                seconds = min(seconds, hostedJobs[index].remaining / rates[index])
            }
        }
        return seconds
    }

    private mutating func recordUsage(_ step: Double, rates: [Double], widths: [Double]) {
        let idle = max(0, capacity - rates.reduce(0, +))
        stepIdle += idle * step
        var couldUse = 0.0
        for index in hostedJobs.indices where hostedJobs[index].ended == nil {
            let rate = rates[index]
            let width = widths[index]
            hostedJobs[index].consumed += rate * step
            hostedJobs[index].stepUsage += rate * step
            hostedJobs[index].iterationConsumed += rate * step
            let parallelism = hostedJobs[index].job.declared.parallelism.rawValue
            hostedJobs[index].iterationAvailable +=
                min(parallelism, hostedJobs[index].ceiling ?? .infinity, max(hostedJobs[index].allocation, rate + idle))
                * step
            if width > 0 {
                hostedJobs[index].remaining -= rate * step
                if rate < width - 1e-9 { hostedJobs[index].stepStallSeconds += step }
                if hostedJobs[index].job.declared.objective != nil { couldUse += width - rate }
            } else {
                hostedJobs[index].remaining -= step
            }
        }
        stepWasted += min(idle, couldUse) * step
    }

    /// Starts the current segment, skipping empty ones.
    private mutating func beginSegment(_ index: Int) {
        while hostedJobs[index].segment < hostedJobs[index].job.segments.count {
            switch hostedJobs[index].job.segments[hostedJobs[index].segment] {
            case .compute(let cpuSeconds, _) where cpuSeconds > 1e-9:
                hostedJobs[index].remaining = cpuSeconds
                return
            case .wait(let seconds) where seconds > 1e-9:
                hostedJobs[index].remaining = seconds
                return
            case .compute, .wait: break
            case .iterationBegins:
                hostedJobs[index].iterationBegan = time
                hostedJobs[index].iterationConsumed = 0
                hostedJobs[index].iterationAvailable = 0
            case .iterationEnds:
                let began = hostedJobs[index].iterationBegan ?? time
                let duration = max(time - began, 1e-6)
                hostedJobs[index].iterations.append(
                    MeasuredIteration(
                        duration: .seconds(duration),
                        vcpus: VCPUCount(hostedJobs[index].iterationAvailable / duration),
                        consumed: .seconds(hostedJobs[index].iterationConsumed)
                    )
                )
                hostedJobs[index].iterationBegan = nil
            }
            hostedJobs[index].segment += 1
        }
        hostedJobs[index].ended = time
        hostedJobs[index].iterationBegan = nil
    }

    /// The policy's view of a job after a simulation step of `step` seconds; `step` is nil before the first step.
    package func view(_ index: Int, step: Double?, reportsPressure: Bool) -> JobView {
        let resident = hostedJobs[index]
        var view = resident.job.declared
        view.started = view.started ?? view.submitted
        view.consumed = .seconds(resident.consumed)
        view.completedIterations = resident.iterations.count
        view.iterations = resident.iterations.suffix(32)
        view.iterationStarted = resident.iterationBegan.map { Timestamp(seconds: $0) }
        view.iterationConsumed = resident.iterationBegan == nil ? .zero : .seconds(resident.iterationConsumed)
        view.allocation = VCPUCount(resident.allocation)
        view.isRunning = resident.ended == nil
        if let step {
            view.recentUsage = VCPUCount(resident.stepUsage / step)
            if reportsPressure { view.cpuPressure = resident.stepStallSeconds / step }
        }
        return view
    }
}
