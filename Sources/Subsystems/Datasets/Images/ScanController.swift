import ClusterState
import JobModel
import SubsystemCore

/// Submits a scan for each image in use that lacks one with the current advisories.
///
/// An image is in use if it is the newest version of its dataset, or if a live job is pinned to it.
struct ScanController: LeaderController {
    /// How many scans a user has at a time, so that new advisories do not fill the user's queue.
    static let limitPerUser = 2
    /// The most commands in one pass.
    private static let batchLimit = 50

    let name = "image.scans"
    let period = Duration.seconds(1)
    let isDeferrable = true

    func steps(_ view: LeaderView) -> [LeaderStep] {
        var generator = SystemRandomNumberGenerator()
        return Self.commands(for: view.state, at: view.now, using: &generator).map { .propose($0) }
    }

    static func commands(
        for state: ClusterState,
        at time: Timestamp,
        using generator: inout some RandomNumberGenerator
    ) -> [Command] {
        guard let advisories = state.currentAdvisories else { return [] }
        var pinned = Set<DatasetVersionID>()
        var covered = Set<DatasetVersionID>()
        var counts: [UserID: Int] = [:]
        state.visit(.usingDatasets) { job in
            if let id = job.imageVersion { pinned.insert(id) }
            guard let id = job.specification.scannedImage else { return true }
            // A reader's scan does not count, since holding it would keep the image from being scanned.
            if job.submitter == state.datasets[id.name]?.owner {
                covered.insert(id)
                counts[job.submitter, default: 0] += 1
            }
            return true
        }
        var commands: [Command] = []
        // Pinned images come first, because jobs may wait for them.
        for id in pinned.sorted() + state.datasets.all.compactMap({ $0.newestUsable?.id }) {
            guard commands.count < batchLimit else { break }
            guard let version = state.datasets[id], state.isDueForScan(version),
                let owner = state.datasets[id.name]?.owner, counts[owner, default: 0] < limitPerUser,
                covered.insert(id).inserted
            else { continue }
            counts[owner, default: 0] += 1
            do {
                let job = JobID.random(using: &generator)
                commands.append(try state.scanCommand(for: id, advisories: advisories, as: job, by: owner, at: time))
            } catch {
                let problem = "Its scan could not be submitted. \(error.message)"
                let failure = ImageScan(job: nil, advisories: advisories, time: time, problem: problem)
                commands.append(.dataset(.recordImageScan(failure, of: id)))
            }
        }
        return commands
    }
}

extension ClusterState {
    /// The command that submits a scan as a job of `user`, which this state would accept.
    func scanCommand(
        for image: DatasetVersionID,
        advisories: DatasetVersionID,
        as id: JobID,
        by user: UserID,
        at time: Timestamp
    ) throws(Refusal) -> Command {
        var job = ImageScanJob.specification(of: image, advisories: advisories, id: id, at: time)
        job.container.isIsolated = access.isEnforced(.privacy)
        job = try shares.admit(job, of: user, isAdministrator: false, at: time)
        let command = Command.job(.submit(Submission(id: id, specification: job, submitter: user, time: time)))
        var trial = self
        if let refusal = trial.apply(command).refusal { throw refusal }
        return command
    }
}
