package import JobModel
import Placement
import Synchronization

/// Remembers for a while that a start failed at a limit of the kernel.
///
/// Starts on such a node fail at once, so it would look idle, and the scheduler would send it even more jobs.
package final class KernelLimitMonitor: Sendable {
    private let pause: Duration
    private let last = Mutex<(problem: String, time: ContinuousClock.Instant)?>(nil)

    /// The node takes no jobs for `pause` after each such failure.
    package init(pause: Duration = .seconds(30)) { self.pause = pause }

    func record(_ problem: String) { last.withLock { $0 = (problem, .now) } }

    /// The cause and remedy of a recent failure.
    var problem: String? { last.withLock { $0 }.flatMap { $0.time.duration(to: .now) < pause ? $0.problem : nil } }

    /// The node label that keeps new jobs away.
    package var labels: [Label] { problem == nil ? [] : [UnschedulableReason.kernelLimitLabel] }

    /// The problem for `godwit status`.
    package func problems(on node: NodeID) -> [Problem] {
        problem.map { [Problem(Reason(.kernelLimit, node: node), message: "New jobs start elsewhere or wait. \($0)")] }
            ?? []
    }
}
