import ClusterState
import Containers
import JobModel

/// What a report about stored output means for the job: whether it fails, and what its user is told.
struct OutputOutcome {
    /// The paths that the job had to write, and has not.
    let missingRequired: [String]
    private let missingOptional: [String]
    private let report: OutputReport
    private let record: JobRecord
    private let key: ContainerKey

    /// Without `enforcesStageOut`, all of `stageOut` is optional, as in a state that cannot mark an entry so.
    init(_ report: OutputReport, of record: JobRecord, _ key: ContainerKey, enforcesStageOut: Bool) {
        let specification = record.specification
        let isRestricted = specification.allowedSites != nil || specification.datasets != nil
        self.report = isRestricted ? report.redactingPaths : report
        self.record = record
        self.key = key
        // In most gangs only the first member writes results.
        let missing = record.member?.number ?? 0 == 0 ? report.missingPaths : []
        let required = Set(specification.files.output?.requiredPaths ?? [])
        let optional = Set(specification.files.stageOut.filter { $0.isOptional }.map(\.path))
        let staged = Set(specification.files.stageOut.filter { !$0.isOptional }.map(\.path))
        // A match that is a dangling link is missing under its own name.
        func isRequired(_ path: String) -> Bool {
            guard !specification.files.stageOut.isEmpty else { return required.contains(path) }
            return enforcesStageOut && (staged.contains(path) || !optional.contains(path) && !staged.isEmpty)
        }
        missingRequired = missing.filter(isRequired)
        missingOptional = missing.filter { !isRequired($0) }
    }

    /// Whether something that the job was to deliver has not arrived.
    var failsJob: Bool { report.failure != nil || !missingRequired.isEmpty || !report.omissions.isEmpty }

    /// The commands that tell the state; `nearby` is what the job has written near the first missing path.
    func commands(nearby: [String], at time: Timestamp) -> [Command] {
        func note(_ event: JobEvent) -> Command { .recordEvent(event, of: key.job, at: time) }
        var commands = [Command]()
        if report.failure == nil, record.specification.files.output == nil {
            commands.append(note(.outputStaged(report.staging)))
        } else if report.failure == nil, !report.isWithheld {
            commands.append(note(.outputStored(in: place)))
        }
        let sentence = sentences(nearby: nearby).joined(separator: " ")
        guard !sentence.isEmpty else { return commands }
        let job = key.job
        let incarnation = key.incarnation
        commands.append(.flow(.warnOfOutput(job: job, incarnation: incarnation, sentence: sentence, time: time)))
        if failsJob {
            commands.append(.flow(.keepOutput(job: job, incarnation: incarnation, sentence: sentence, time: time)))
        }
        return commands
    }

    private var node: String { record.node?.rawValue ?? "" }

    private var place: String {
        let beside = report.placement.beside.flatMap { record.specification.files.output?.destination.appending($0) }
        return (beside?.description ?? record.outputLocation)
            + (record.specification.outputFolder == nil ? "" : " of node \(node)")
    }

    private func sentences(nearby: [String]) -> [String] {
        let specification = record.specification
        var sentences = [String]()
        if let reason = report.failure {
            sentences.append("Its output was not stored in \(place): \(reason)\(reason.hasSuffix(".") ? "" : ".")")
            if report.isKept {
                let mayRetry = specification.files.output != nil && specification.outputDataset == nil
                let retry = mayRetry ? "`godwit output retry \(key)` stores it, " : ""
                sentences.append("Node \(node) keeps it: \(retry)`godwit output fetch \(key)` copies it.")
            }
        }
        if !missingRequired.isEmpty {
            sentences.append("It wrote nothing at \(Self.list(missingRequired)), which is required.")
            // Those who see the message may have no access to the job's data, whose names can be sensitive.
            let readsOwnData = specification.datasets?.allSatisfy(\.reference.name.isPersonal) != false
            if !nearby.isEmpty, specification.allowedSites == nil, readsOwnData {
                sentences.append("It did write \(Self.list(nearby)).")
            }
        }
        if !missingOptional.isEmpty { sentences.append("It wrote nothing at \(Self.list(missingOptional)).") }
        if let output = specification.files.output { sentences += report.placement.warnings(at: output.destination) }
        if report.staging.renamedCount > 0 {
            sentences.append(
                "It did not succeed, so files whose place was taken (\(report.staging.renamedCount)) have names that "
                    + "end with .failed-\(key)."
            )
        }
        return sentences + report.omissions + report.warnings
    }

    /// Lists the first paths only, because the text is stored in the job's record.
    private static func list(_ paths: [String]) -> String {
        paths.prefix(3).map { $0.prefix(200) }.joined(separator: ", ")
            + (paths.count > 3 ? " and \(paths.count - 3) more" : "")
    }
}
