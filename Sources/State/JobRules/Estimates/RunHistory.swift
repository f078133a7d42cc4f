package import JobModel

/// The CPU time and run time of each user's latest completed runs, kept after the jobs' records are gone.
///
/// A job is known only by a hash, so the history holds no names or commands.
package struct RunHistory: Sendable, Codable, Equatable {
    /// The maximum number of runs that are kept per job.
    package static let runLimit = 10
    /// The maximum number of runs that are kept per array or function, whose tasks or calls have different inputs.
    package static let siblingLimit = 64
    /// The maximum number of jobs that are kept per user.
    package static let jobLimit = 100
    /// The maximum number of runs that are kept in the whole cluster.
    package static let totalLimit = 30_000

    private struct Entry: Sendable, Codable, Equatable {
        var key: String
        /// Oldest first.
        var runs: [RunSample] = []
        /// The array or function of the newest run.
        var parent: JobID?
        /// How many of the newest runs belong to `parent`.
        var siblingCount = 0
    }

    /// The jobs of each user, with the most recently completed one last.
    private var users: [String: [Entry]] = [:]
    /// The number of runs of all users.
    package private(set) var count = 0

    package init() {}

    /// Adds a completed run; `parent` is the array or function that the run belongs to.
    package mutating func add(_ run: RunSample, of job: JobSpecification, by user: UserID, parent: JobID? = nil) {
        let key = Self.key(of: job)
        var entries = users.removeValue(forKey: user.rawValue) ?? []
        var entry = Entry(key: key)
        if let index = entries.lastIndex(where: { $0.key == key }) { entry = entries.remove(at: index) }
        entry.runs.append(run)
        let surplus = max(0, entry.runs.count - (parent == nil ? Self.runLimit : Self.siblingLimit))
        entry.runs.removeFirst(surplus)
        entry.siblingCount = entry.parent == parent ? min(entry.siblingCount + 1, entry.runs.count) : 1
        entry.parent = parent
        entries.append(entry)
        count += 1 - surplus
        users[user.rawValue] = entries
        if entries.count > Self.jobLimit { removeOldestJob(of: user.rawValue) }
        // Evict from the user with the most jobs, so that one user cannot displace the history of the others.
        while count > Self.totalLimit,
            let largest = users.max(by: { ($0.value.count, $0.key) < ($1.value.count, $1.key) })?.key
        {
            removeOldestJob(of: largest)
        }
    }

    private mutating func removeOldestJob(of user: String) {
        guard let entries = users.removeValue(forKey: user), let oldest = entries.first else { return }
        count -= oldest.runs.count
        if entries.count > 1 { users[user] = Array(entries.dropFirst()) }
    }

    /// Forgets all runs of a user.
    package mutating func remove(_ user: UserID) {
        for entry in users.removeValue(forKey: user.rawValue) ?? [] { count -= entry.runs.count }
    }

    /// Returns an estimator with the CPU time that the job declares, and the user's completed runs of the same job.
    package func estimator(for job: JobSpecification, of user: UserID, parent: JobID? = nil) -> WorkEstimator {
        var estimator = WorkEstimator()
        if case .cpuTime(let amount, _) = job.objective { estimator.declaredCPUTime = amount }
        let key = Self.key(of: job)
        guard job.kind == .batch, let entry = users[user.rawValue]?.last(where: { $0.key == key }) else {
            return estimator
        }
        let siblingCount = parent != nil && entry.parent == parent ? entry.siblingCount : 0
        estimator.siblings = Array(entry.runs.suffix(siblingCount))
        estimator.earlierRuns = Array(entry.runs.dropLast(siblingCount))
        return estimator
    }

    /// Identifies the runs of the same job; replicas of all releases must compute the same value.
    ///
    /// The environment and inline files are left out, because they are encrypted and a hash could reveal them.
    private static func key(of job: JobSpecification) -> String {
        var job = job
        if let first = job.steps?.first { job.select(first) }
        let image: String =
            switch job.image {
            case .ociFolder(let path, let tag), .ociArchive(let path, let tag): "\(path):\(tag ?? "")"
            case .rootFolder(let name), .rootArchive(let name), .registry(let name): name
            // Without the version, as a tag stands for all images that it has named.
            case .dataset(let reference): JobSpecification.ImageSource.dataset(DatasetReference(reference.name)).name
            }
        let parts = [baseName(of: job), image, job.workingDirectory ?? "", "\(job.memberCount)"]
        let commands = job.steps?.flatMap(\.command) ?? job.command
        return hexDigits(stableHash((parts + commands + job.arguments).joined(separator: "\0")), count: 16)
    }

    /// The job's name without a task index, a final number as in `fit-2`, or the unique suffix that `sbatch` adds.
    private static func baseName(of job: JobSpecification) -> String {
        if let label = job.labels.first(where: { $0.key == "slurm.name" }) { return label.value }
        let name = job.name.prefix { $0 != "[" }
        guard let dash = name.lastIndex(of: "-"), UInt64(name[dash...].dropFirst()) != nil else { return String(name) }
        return String(name[..<dash])
    }
}

extension JobRecord {
    /// What the job has used until `time`.
    package func runSample(at time: Timestamp) -> RunSample {
        var sample = RunSample(
            cpuTime: progress.ledger.total,
            runTime: runTime(at: time),
            parallelism: resources.peakUsage?.threads
        )
        sample.idleFraction = resources.peakUsage?.idleness?.fraction
        return sample
    }
}

extension RunHistory {
    /// Adds a job's run if the job has completed and its CPU time was measured.
    ///
    /// Failed and cancelled jobs are ignored, because they did only part of their work.
    mutating func add(_ job: JobRecord) {
        let role = job.role
        guard job.state == .completed, let ended = job.ended, role.isRunnable, role.countsAsJob, !role.runsUntilStopped,
            job.specification.kind == .batch, job.specification.hasContainer, job.progress.ledger.total > .zero
        else { return }
        // A job with an optional GPU is planned without it, so a run on a GPU would promise too much.
        let resources = job.specification.resources
        guard job.resources.remoteGPU == nil, resources.gpuFallback?.isOptional != true || resources.gpus == 0 else {
            return
        }
        let run = job.runSample(at: ended)
        add(run, of: job.specification, by: job.submitter, parent: job.sharesParentsEstimate ? job.parent : nil)
    }
}
