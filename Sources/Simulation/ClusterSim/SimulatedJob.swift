import JobModel
package import QoS

/// A job's actual behaviour, and what its user declared.
package struct SimulatedJob: Sendable, Equatable {
    /// A phase of a job's execution.
    package enum Segment: Sendable, Equatable {
        /// Uses up to `width` vCPUs until `cpuSeconds` are consumed.
        case compute(cpuSeconds: Double, width: Double)
        /// Waits for something other than CPU.
        case wait(seconds: Double)
        /// Marks the moment at which an iteration's container starts running.
        case iterationBegins
        /// The container of an iteration has ended.
        case iterationEnds
    }

    /// The job as declared to the policy, whose `submitted` is its arrival time.
    package var declared: JobView
    package var segments: [Segment]

    package init(declared: JobView, segments: [Segment]) {
        self.declared = declared
        self.segments = segments
    }

    /// CPU seconds that the job really needs.
    package var cpuSeconds: Double {
        segments.reduce(0) {
            if case .compute(let seconds, _) = $1 { $0 + seconds } else { $0 }
        }
    }
}
