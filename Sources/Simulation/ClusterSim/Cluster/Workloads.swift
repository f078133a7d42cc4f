import ClusterState
import JobModel

/// A service, a function, a gang and jobs that write a dataset, and what their user asks for next.
///
/// The user's requests follow from the state and the time, so one that is lost in a fault is made again.
struct Workloads {
    static let service = JobID(rawValue: "service00001")
    static let function = JobID(rawValue: "function0001")
    static let gang = JobID(rawValue: "gang00000001")
    static let writers = (1...3).map { JobID(rawValue: "writer00000\($0)") }
    static let dataset = DatasetID(rawValue: "results")
    static let instanceCount = 2
    /// The files that arrive in the function's folder during the faults.
    static let files = (1...6).map { "file-\($0)" }

    let state: ClusterState
    let time: Timestamp
    /// How much of the phase with faults has passed, from 0 to 1.
    let progress: Double

    /// Whether everything has been submitted.
    static func allExist(in state: ClusterState) -> Bool {
        ([service, function, gang] + writers).allSatisfy { state.job($0) != nil }
    }

    /// The files that a container of a writer leaves, which differ from those of any other container.
    static func output(of job: JobRecord) -> DatasetContent {
        let number = "\(job.number ?? 0)a\(job.incarnation)"
        let digest = String(repeating: "0", count: 64 - number.count) + number
        return DatasetContent(manifest: digest, size: .bytes(1), fileCount: 1)
    }

    var arrivedFiles: [String] { Array(Self.files.prefix(Int(progress * Double(Self.files.count)))) }

    /// Whether exactly the wanted instances run, with the second version.
    var isServiceUpdated: Bool {
        guard let instances = state.service(Self.service)?.instances else { return false }
        return instances.count == Self.instanceCount
            && instances.allSatisfy { $0.isServing && $0.instance?.version == 2 }
    }

    /// The user's requests; `hasDueCalls` keeps the function from being removed.
    func requests(hasDueCalls: Bool) -> [Command] {
        [serviceRequest, functionRequest(hasDueCalls: hasDueCalls), gangRequest, datasetRequest].compactMap(\.self)
    }

    private var serviceRequest: Command? {
        var settings = ServiceSettings()
        settings.instances = .range(minimum: Self.instanceCount, maximum: Self.instanceCount)
        settings.update.drainTimeout = .milliseconds(300)
        func version(_ number: Int, id: JobID) -> Command {
            let submission = submission(id, named: "shop") {
                $0.service = settings
                $0.checkpoint.recovery = .restart
                $0.command = ["serve", "\(number)"]
            }
            return .service(.applyService(submission, replacing: number - 1))
        }
        guard let record = state.job(Self.service) else { return version(1, id: Self.service) }
        if record.service?.target == 1, progress > 0.5 { return version(2, id: JobID(rawValue: "service00002")) }
        return progress == 1 && isServiceUpdated ? removal(of: record) : nil
    }

    private func functionRequest(hasDueCalls: Bool) -> Command? {
        guard let record = state.job(Self.function) else {
            let submission = submission(Self.function, named: "convert") {
                $0.function = FunctionSettings()
                $0.function?.atOnce = 2
                $0.files.trigger = FunctionTrigger(.folder(path: "/in"))
                $0.files.output = JobOutput(.folder(path: "/out"))
            }
            return .function(.applyFunction(submission, skipped: nil))
        }
        let isIdle = !hasDueCalls && state.jobs(in: .children(of: record.id)).allSatisfy(\.state.isFinal)
        return progress == 1 && isIdle ? removal(of: record) : nil
    }

    private var gangRequest: Command? {
        guard state.job(Self.gang) == nil else { return nil }
        let submission = submission(Self.gang, named: "solver") {
            $0.gang = GangSettings(count: 2)
            $0.gang?.spansSites = true
            $0.container.usesHostNetwork = true
        }
        return .job(.submit(submission))
    }

    private var datasetRequest: Command? {
        guard state.datasets[Self.dataset] != nil else {
            let dataset = Dataset(name: Self.dataset, owner: ClusterSimulation.user, created: time)
            return .dataset(.createDataset(dataset, first: nil))
        }
        let due = Self.writers.prefix(1 + Int(progress * Double(Self.writers.count)))
        return due.first { state.job($0) == nil }.map { id in
            .job(.submit(submission(id, named: id.rawValue) { $0.files.output = JobOutput(.dataset(Self.dataset)) }))
        }
    }

    private func removal(of record: JobRecord) -> Command? {
        guard !record.state.isFinal, record.request == nil else { return nil }
        return .job(.requestCancel(job: record.id, grace: nil, by: ClusterSimulation.user, time: time))
    }

    private func submission(_ id: JobID, named name: String, _ change: (inout JobSpecification) -> Void) -> Submission {
        var specification = JobSpecification(name: name, kind: .batch, image: .rootFolder(path: "/r"))
        specification.command = ["work"]
        specification.resources.cpus = 0.5
        specification.retries.limit = 2
        change(&specification)
        return Submission(id: id, specification: specification, submitter: ClusterSimulation.user, time: time)
    }
}
