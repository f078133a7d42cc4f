import ClusterState
import ControlMessages
import Gossip
import JobModel
import Jobs
import Placement
import Queueing
import Replication
import SubsystemCore
import SwiftProtobuf

/// Predicts whether, where and when a job will start.
struct Forecaster: Sendable {
    let node: LocalNodeInfo
    let replica: Replica
    let controller: NodeController
    let gossip: GossipService?

    /// The forecast for `job plan` and `job submit`; `isThorough` takes longer for a better estimate.
    func forecast(
        for job: JobSpecification,
        by user: UserID,
        at moment: Timestamp,
        isThorough: Bool = false
    ) async -> SubmissionForecast {
        let suspects = await gossip?.suspects() ?? []
        let trial = await dryRun(of: job, by: user, suspects: suspects, isThorough: isThorough)
        let state = await replica.state
        // For a job that must wait, run the admission check against the node that it is expected to get later.
        let expectedNode = (trial.start?.node ?? trial.eventualNode).flatMap(state.node)
        let admission = await controller.admission(of: job, on: expectedNode, beside: trial.competingJobs, at: moment)
        var forecast = SubmissionForecast(admission, trial)
        // On a standalone agent even a waiting job will run on this node, so its paths can be checked here.
        if state.isStandalone { forecast.node = expectedNode?.node }
        return await controller.estimator.completedForecast(forecast, for: job, by: user)
    }

    /// Simulates scheduling the first task of an array that may start at once; nil for any other submission.
    func dryRun(ofArray submission: Submission, isThorough: Bool = false) async -> DryRun? {
        let job = submission.specification
        guard job.array != nil, !job.startsOnEvent, !job.startsHeld, job.notBefore == nil else {
            return nil
        }
        return await dryRun(of: job, by: submission.submitter, suspects: [], isThorough: isThorough)
    }

    private func dryRun(
        of job: JobSpecification,
        by user: UserID,
        suspects: Set<NodeID>,
        isThorough: Bool
    ) async -> DryRun {
        var dryRun = await controller.estimator.dryRun(of: job, by: user, suspects: suspects, isThorough: isThorough)
        // A standalone agent does not record a full disk in the state, so the scheduler's dry run has missed it.
        if await replica.state.isStandalone, let problem = controller.settings.diskProblem() {
            dryRun.markBlocked(because: .fullDisk(node.node, problem: problem))
        }
        return dryRun
    }
}

extension Estimate {
    var wire: WireEstimate {
        .with {
            $0.position = UInt32(clamping: position)
            $0.startUnixSeconds = start ?? 0
            $0.isRough = isRough
        }
    }
}
