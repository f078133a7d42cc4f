import Capabilities
import ClusterModel
import ClusterState
import ControlMessages
import Gossip
import Jobs
import Placement
import Queueing
import Replication
import SwiftProtobuf

// Whether, where and when a job will start.
extension ControlService {
    /// What can be said of a job before it is accepted.
    struct Forecast {
        /// What keeps the job from running comes first in its reason, and what no waiting changes makes it infeasible.
        var admission: AdmissionSummary
        var prospect: Prospect
        /// Whether time is what its deadline lacks.
        var isLate: Bool
        /// The node where it would begin, as far as that is known.
        var node: NodeID?

        var isWaiting: Bool { prospect.start == nil }

        mutating func wait(because obstacle: String, mayPass: Bool) {
            prospect.start = nil
            admission.reason = mayPass && isLate ? "\(obstacle) \(admission.reason)" : obstacle
            admission.predictedEnd = nil
            if !mayPass { admission.verdict = .infeasible }
            guard !isLate, let deadline = admission.deadline, let end = prospect.end else { return }
            // Other jobs may make way, and then nobody knows when it ends.
            if end <= deadline || prospect.isBound { admission.predictedEnd = end }
            guard end > deadline, prospect.isBound else { return }
            (admission.verdict, isLate) = (.infeasible, true)
            admission.reason += " It would be done \((end - deadline).text) after its deadline."
        }
    }

    /// The same to who asks and to who submits, but that one who asks can wait for a better estimate.
    func forecast(
        for job: JobSpecification,
        by user: UserID,
        at moment: Timestamp,
        isThorough: Bool = false
    ) async -> Forecast {
        let suspects = await gossip?.suspects() ?? []
        let prospect = await controller.outlook.prospect(of: job, by: user, suspects: suspects, isThorough: isThorough)
        let state = await replica.state
        // One that waits is judged as on the node that it may get when others have ended.
        let place = (prospect.start?.node ?? prospect.later).flatMap(state.node)
        let admission = await controller.admission(of: job, on: place, beside: prospect.rivals, at: moment)
        var forecast = Forecast(
            admission: admission,
            prospect: prospect,
            isLate: admission.verdict == .infeasible,
            node: prospect.start?.node
        )
        guard state.nodes.isEmpty else {
            if forecast.isWaiting { forecast.wait(because: prospect.reason, mayPass: prospect.later != nil) }
            if forecast.admission.verdict == .infeasible, prospect.start != nil || prospect.lacksOnlyNodes,
                let better = Placement.admission(
                    withMachineFor: job,
                    without: forecast.admission.predictedEnd,
                    in: state,
                    suspects: suspects,
                    now: moment
                )
            {
                (forecast.admission, forecast.isLate, forecast.node) = (better, false, nil)
                (forecast.prospect.start, forecast.prospect.estimate) = (nil, nil)
            }
            return forecast
        }
        if let obstacle = controller.constraintObstacle(job, state) {
            forecast.wait(because: obstacle, mayPass: false)
            return forecast
        }
        forecast.node = node.node
        let obstacle = await controller.roomObstacle(job, memoryLimit: job.resources.memory)
        if obstacle != nil || forecast.isWaiting { forecast.wait(because: obstacle ?? prospect.reason, mayPass: true) }
        return forecast
    }

    /// When the first task of an array would start that waits for nothing but room; nil when at once.
    func estimate(ofArray submission: Submission, isThorough: Bool = false) async -> Estimate? {
        let job = submission.specification
        guard job.array != nil, job.schedule == nil, job.after == nil else { return nil }
        return await controller.outlook.prospect(
            of: job,
            by: submission.submitter,
            suspects: [],
            isThorough: isThorough
        ).estimate
    }

    /// The estimates of those of these jobs that stand in line.
    func estimates(of records: [JobRecord]) async -> [JobID: WireEstimate] {
        let waiting = records.filter { $0.state == .queued && $0.assignment == nil && !$0.isOnHold }.map(\.id)
        guard !waiting.isEmpty else { return [:] }
        let (found, state) = (await controller.outlook.estimates(of: waiting), await replica.state)
        var estimates: [JobID: WireEstimate] = [:]
        for case (let id, let estimate?) in zip(waiting, found) {
            var wire = estimate.wire
            wire.overtakenBy = estimate.overtakers.map { state.job($0)?.specification.name ?? $0.rawValue }
            estimates[id] = wire
        }
        return estimates
    }
}

extension Estimate {
    var wire: WireEstimate {
        .with { ($0.position, $0.startUnixSeconds, $0.isRough) = (UInt32(clamping: position), start ?? 0, isRough) }
    }
}
