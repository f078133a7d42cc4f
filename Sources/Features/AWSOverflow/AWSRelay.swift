import AgentConfiguration
import ClusterState
import Containers
import FoundationEssentials
import JobModel
import Jobs
import LinuxSystem
import Synchronization

/// Runs calls in AWS with the program `aws-call`, which has AWS's SDK.
///
/// The two share a folder for each attempt. The program may be run again at any time, and continues where it was.
final class AWSRelay: CopyEraser {
    /// The input of the program, in `call.json`.
    private struct Request: Encodable {
        var settings: [String: String?]
        /// The cluster, the job and its incarnation.
        var attempt: [String]
        /// What must not share a Lambda function, whose sandboxes are reused, with other work.
        var owner: String
        var place: CallPlace
        var image: String
        var arguments: [String]
        /// As `NAME=VALUE`; a later one wins.
        var environment: [String]
        var directory: String
        var seconds: Double
        var vcpus: Double
        var memoryBytes: Int64
        var gpus: Int
    }

    /// The input of `aws-call --delete`.
    private struct Deletion: Encodable {
        var settings: [String: String?]
        var cluster: String
        var images: [String]
    }

    private struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    /// What the program has learned, in `status.json`; times are seconds since 1970.
    struct Status: Decodable, Sendable {
        var sent: Double?
        var started: Double?
        var ended: Double?
        var exitCode: Int32?
        var hasTimedOut: Bool?
        var error: String?
        /// A sentence for the call's history.
        var note: String?
        var warning: String?

        /// Whether the attempt may still run in AWS.
        var isUnsettled: Bool { sent != nil && ended == nil }

        var exit: ClusterModel.ContainerExit {
            if isUnsettled { return .lost }
            if hasTimedOut == true { return .killed }
            return exitCode.map { .exited(code: $0) } ?? .notStarted(reason: error ?? "")
        }
    }

    /// The terms on which this node takes new calls; nil if it takes none.
    var offer: AWSOffer? { configuration.aws.offer }
    /// The attempts that a driver follows.
    let followedKeys = Mutex<Set<ContainerKey>>([])
    private let configuration: AgentConfiguration
    private let cluster: ClusterID
    private var root: String { configuration.folders.state + "/aws" }

    init(_ configuration: AgentConfiguration, cluster: ClusterID) {
        self.configuration = configuration
        self.cluster = cluster
    }

    func folder(of key: ContainerKey) -> MirrorFolder { MirrorFolder(path: "\(root)/\(key)") }

    /// The attempts that have a folder.
    func keys() -> [ContainerKey] { ((try? FileSystem.list(root)) ?? []).compactMap(ContainerKey.init(folderName:)) }

    func isPrepared(_ key: ContainerKey) -> Bool { FileSystem.exists(folder(of: key).path + "/call.json") }

    /// Writes the call's files and its request; nothing is sent before this has returned.
    func prepare(_ plan: ContainerPlan, _ image: PreparedImage, function: JobID) throws {
        let job = plan.specification
        let place = job.function?.remotePlace ?? .lambda
        let request = Request(
            settings: settings,
            attempt: ["\(cluster)", "\(plan.key.job)", "\(plan.key.incarnation)"],
            owner: "\(cluster) \(function)",
            place: place,
            image: image.key.origin.rawValue,
            arguments: image.commandLine(command: job.command, arguments: job.arguments),
            environment: image.environment + job.environment.map { "\($0.name)=\($0.value)" },
            directory: job.workingDirectory ?? image.workingDirectory ?? "/",
            seconds: job.timeLimit(in: place).inSeconds,
            vcpus: job.resources.cpus.rawValue,
            memoryBytes: job.remoteMemory.rawValue,
            gpus: job.resources.gpus
        )
        let folder = folder(of: plan.key)
        try FileSystem.createFolder(root, mode: 0o700)
        try folder.stage(plan.files)
        try FileSystem.writeAtomically(
            [UInt8](JSONEncoder().encode(request)),
            to: folder.path + "/call.json",
            mode: 0o600
        )
    }

    /// Runs the program to its end, and returns why it failed; nil if it has recorded the attempt's end.
    func run(_ key: ContainerKey, imageRoot: String?) async -> String? {
        do {
            // The program bounds each of its own waits.
            let lastLine = try await runProgram([folder(of: key).path, imageRoot ?? ""], timeout: .seconds(8 * 86400))
            return status(of: key).ended == nil ? lastLine ?? "aws-call was killed" : nil
        } catch { return "\(error)" }
    }

    /// Deletes the copies of images in ECR, with their Lambda functions.
    func eraseCopies(
        of withdrawals: [UnfinishedWithdrawal],
        isAffected: @Sendable ([DatasetReference]) async throws -> Bool
    ) async throws -> Bool {
        let images = withdrawals.flatMap(\.images).map { DatasetImage($0.digest, in: $0.name).key }
        guard !images.isEmpty, configuration.aws.repository != nil else { return true }
        let request = Deletion(settings: settings, cluster: "\(cluster)", images: images.map(\.origin.rawValue))
        let path = root + "/deletion.json"
        try FileSystem.createFolder(root, mode: 0o700)
        try FileSystem.writeAtomically([UInt8](JSONEncoder().encode(request)), to: path, mode: 0o600)
        if let problem = try await runProgram(["--delete", path], timeout: .seconds(300)) {
            throw Failure(description: "images stay in AWS: \(problem)")
        }
        return true
    }

    private var settings: [String: String?] {
        let aws = configuration.aws
        return [
            "credentials": aws.credentials, "region": aws.region, "bucket": aws.bucket,
            "repository": aws.repository, "lambdaRole": aws.lambdaRole, "batchQueue": aws.batchQueue,
            "endpoint": aws.endpoint, "skopeo": configuration.programs.skopeo,
        ]
    }

    /// Runs `aws-call`, and returns the last line of its errors; nil if it has succeeded.
    private func runProgram(_ arguments: [String], timeout: Duration) async throws -> String? {
        guard let program = BundledPrograms.sharedPaths(of: "providers/aws-call").first(where: FileSystem.exists) else {
            throw Failure(description: "the program aws-call is missing; install Godwit's package again")
        }
        var environment = ProcessRunner.environment.filter { variable in
            ["HOME=", "XDG_DATA_HOME=", "https_proxy=", "no_proxy="].contains {
                variable.lowercased().hasPrefix($0.lowercased())
            }
        }
        environment += ["PATH=\(ProcessRunner.toolSearchPath)", "LC_ALL=C.UTF-8"]
        if let python = configuration.aws.python { environment.append("MACHINE_SETTING_PYTHON=\(python)") }
        let command = ProgramCommand(program, arguments, environment: environment)
        let result = try await ProcessRunner.run(command, timeout: timeout, outputLimit: 1 << 14)
        let lastLine = result.errorText.split(separator: "\n").last ?? "aws-call was killed"
        return result.isSuccess ? nil : String(lastLine.prefix(300))
    }

    func status(of key: ContainerKey) -> Status {
        let bytes = (try? FileSystem.read(folder(of: key).path + "/status.json")) ?? []
        return (try? JSONDecoder().decode(Status.self, from: Data(bytes))) ?? Status()
    }

    /// Asks the program to stop the attempt.
    func cancel(_ key: ContainerKey) {
        let path = folder(of: key).path + "/cancel"
        guard !FileSystem.exists(path) else { return }
        bestEffort("cancel a call in AWS", of: key) { try FileSystem.replace(path, with: "") }
    }

    /// Deletes the files of an attempt, but not its log.
    func removeFolders(of key: ContainerKey, in nodeFiles: NodeFiles) async {
        for folder in [nodeFiles.outputFolder(of: key), folder(of: key).path] {
            await onThread { bestEffort("remove a call's folder", of: key) { try FileSystem.removeAll(folder) } }
        }
    }

    /// Copies what the program has fetched of the call's output into the job's log.
    func updateLog(of key: ContainerKey, at time: Timestamp, isLast: Bool) {
        let log = MirrorLog(of: key, source: folder(of: key), configuration)
        bestEffort("copy the log of a call in AWS", of: key) { try log.update(at: time, isLast: isLast) }
    }
}
