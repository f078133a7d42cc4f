import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import Methods
import SwiftProtobuf

/// The options of `godwit run` that describe its job, named as `docker run` names them.
struct RunOptions: ParsableArguments {
    @Option(help: "The job's name. Default: run- or the project's name, and six random digits.")
    var name: String?

    @Option(
        name: .shortAndLong,
        help: ArgumentHelp("Mount a volume, or a path on the node; may be repeated.", valueName: "source:target[:ro]")
    )
    var volume: [String] = []

    @Option(
        help: ArgumentHelp(
            "Mount a dataset at /data/NAME or the target, read-only; may be repeated.",
            valueName: "name[@version][:target]"
        )
    )
    var dataset: [String] = []

    @Option(
        help: ArgumentHelp("Run this program instead of the image's entry point; '' for none.", valueName: "program")
    )
    var entrypoint: String?

    @Option(
        name: .shortAndLong,
        help: ArgumentHelp(
            "Set an environment variable, or pass on your own; may be repeated.",
            valueName: "name[=text]"
        )
    )
    var env: [String] = []

    @Option(
        help: ArgumentHelp("A local file with one environment variable per line; may be repeated.", valueName: "file"),
        completion: .file()
    )
    var envFile: [String] = []

    @Option(
        help: ArgumentHelp(
            "Provide one of your secrets as a file in /run/secrets or as an environment variable; may be repeated.",
            valueName: "[variable=]name"
        )
    )
    var secret: [String] = []

    @Option(help: ArgumentHelp("The pull policy: newer, always or missing.", valueName: "when"))
    var pull: String?

    @Option(
        name: .shortAndLong,
        help: ArgumentHelp("The memory limit: 512m, 2g (powers of 1024), 2GiB.", valueName: "amount"),
        transform: parseDockerMemory
    )
    var memory: ByteCount?

    @Option(
        help: ArgumentHelp("Raise the memory limit up to this, as needed.", valueName: "amount"),
        transform: parseDockerMemory
    )
    var maxMemory: ByteCount?

    @Option(help: ArgumentHelp("The maximum number of vCPUs.", valueName: "vcpus"), transform: parseVCPUs)
    var cpus: Double?

    @Option(
        help: ArgumentHelp(
            "The number of whole GPUs, or all those of the node that has the most.",
            valueName: "count|all"
        ),
        transform: GPUChoice.init
    )
    var gpus: GPUChoice?

    @Option(
        help: ArgumentHelp("A share of one GPU, by its memory: 8g.", valueName: "amount"),
        transform: parseDockerMemory
    )
    var gpuMemory: ByteCount?

    @Flag(help: "Allow checkpoints of its GPUs. Experimental: it has never run on a real GPU.")
    var gpuCheckpoint = false

    @Option(name: .shortAndLong, help: ArgumentHelp("The working directory.", valueName: "folder"))
    var workdir: String?

    @Option(name: .shortAndLong, help: ArgumentHelp("The user that runs the command.", valueName: "uid[:gid]"))
    var user: String?

    @Option(help: ArgumentHelp("The container's host name.", valueName: "name"))
    var hostname: String?

    @Option(help: ArgumentHelp("The size of /dev/shm.", valueName: "amount"), transform: parseDockerMemory)
    var shmSize: ByteCount?

    @Option(help: ArgumentHelp("A per-process resource limit; may be repeated.", valueName: "name=soft[:hard]"))
    var ulimit: [String] = []

    @Option(help: ArgumentHelp("Add a Linux capability that the node allows; may be repeated.", valueName: "name"))
    var capAdd: [String] = []

    @Option(help: ArgumentHelp("Drop a Linux capability, or ALL; may be repeated.", valueName: "name"))
    var capDrop: [String] = []

    @Option(help: ArgumentHelp("The signal that stops the container.", valueName: "signal"))
    var stopSignal: String?

    @Option(help: ArgumentHelp("The grace period between the stop signal and SIGKILL.", valueName: "duration"))
    var stopTimeout: String?

    @Option(
        help: ArgumentHelp(
            "The deadline: 1h, '2027-12-19 18:00'. Alone, the work is estimated.",
            valueName: "when"
        )
    )
    var deadline: String?

    @Option(help: ArgumentHelp("The CPU time that the job needs by its deadline.", valueName: "duration"))
    var cpuTime: String?

    @Option(help: ArgumentHelp("How long a job with a deadline runs.", valueName: "duration"))
    var runTime: String?

    @Option(help: ArgumentHelp("End the job after it has run this long.", valueName: "duration"))
    var timeLimit: String?

    @Option(help: ArgumentHelp("The account that it runs in.", valueName: "name"))
    var account: String?

    /// The options for the job keys that agents name in their remedies.
    static let flagsByKey: [String: String] = [
        "resources.memory": "--memory", "resources.maxMemory": "--max-memory", "resources.cpus": "--cpus",
        "resources.gpus": "--gpus", "resources.sharedMemory": "--shm-size", "timeLimit": "--time-limit",
        "objective.deadline": "--deadline", "objective.cpuTime": "--cpu-time", "objective.runTime": "--run-time",
        "account": "--account", "user": "--user", "workingDirectory": "--workdir", "capabilities.add": "--cap-add",
        "mounts.readOnly": ":ro",
    ]

    /// Replaces the job keys in an agent's message by their options, because a user of `run` has no job file.
    static func namingFlags(in text: String) -> String {
        flagsByKey.reduce(text) { $0.replacing("`\($1.key)`", with: "`\($1.value)`") }
    }

    func validate() throws {
        if gpuMemory != nil, gpus != nil {
            throw ValidationError("Give --gpus for whole GPUs or --gpu-memory for a share, not both")
        }
        if gpuCheckpoint, gpuMemory == nil, gpus == nil {
            throw ValidationError("--gpu-checkpoint needs --gpus or --gpu-memory")
        }
        if runTime != nil, deadline == nil || cpuTime != nil {
            throw ValidationError("Give --run-time with --deadline, and without --cpu-time")
        }
        if cpuTime != nil, deadline == nil { throw ValidationError("Give --cpu-time with --deadline") }
        // A plain number would be read as seconds, but means minutes to users of Slurm.
        if let timeLimit, (try? parseDuration(timeLimit)) == nil {
            throw ValidationError("Give --time-limit a number and a unit, such as 30min or 2h")
        }
    }

    /// Generates a job document from the options, which the agent validates like any job file.
    ///
    /// That of a project lacks what `JobClient` adds, and may lack the image.
    func document(
        image: String?,
        command: [String],
        gpuCount: UInt8?,
        isInteractive: Bool,
        isProject: Bool = false,
        in context: CommandContext
    ) throws -> WireDocument {
        var job = Job(name: name, workingDirectory: workdir, user: user)
        if !isProject { job.name = name ?? "run-\(Int.random(in: 100_000...999_999))" }
        if isProject, !isInteractive { job.checkpoint = nil }
        if entrypoint != nil {
            let program: String = entrypoint ?? ""
            job.command = program.isEmpty ? command : [program] + command
        } else if !command.isEmpty {
            job.arguments = command
        }
        job.image = image.map { image in
            let isPath = image == "." || ["/", "./", "../"].contains(where: image.hasPrefix)
            return isPath && LocalFiles().isRootFolder(image) ? .rootFolder(image) : .named(image)
        }
        let mounts = try volume.map(Job.Mount.init)
        job.mounts = mounts.filter { !isDNSLabel($0.source) }
        let volumes = mounts.filter { isDNSLabel($0.source) }.map {
            Job.Volume(name: $0.source, to: $0.target, readOnly: $0.readOnly)
        }
        if !volumes.isEmpty { job.volumes = volumes }
        if !dataset.isEmpty { job.datasets = try dataset.map(Job.Dataset.init) }
        job.timeLimit = timeLimit
        job.account = account
        let fileVariables = try CommandFailure.translatingErrors {
            try envFile.flatMap { try LocalFiles().variables(in: $0, namedBy: "--env-file") }
        }
        job.env = context.variables(fileVariables + env)
        job.resources = .init(cpus: cpus, cpuLimit: cpus, memory: memory?.rawValue)
        if gpus != nil || gpuMemory != nil {
            job.resources.gpus = Job.GPUs(count: gpuCount ?? 1, share: gpuMemory?.rawValue, checkpoint: gpuCheckpoint)
        }
        job.resources.maxMemory = maxMemory?.rawValue
        job.resources.sharedMemory = shmSize?.rawValue
        job.hostname = hostname
        job.attended = isInteractive ? true : nil
        job.pull = pull
        job.secrets = secretEntries(secret)
        if !capAdd.isEmpty || !capDrop.isEmpty { job.capabilities = ["add": capAdd, "drop": capDrop] }
        var stop: [String: String] = [:]
        stop["signal"] = stopSignal
        stop["grace"] = stopTimeout
        job.stop = stop.isEmpty ? nil : stop
        var limits: [String: String] = [:]
        for text in ulimit {
            let key = String(text.prefix { $0 != "=" })
            limits[key] = String(text.dropFirst(key.count + 1))
        }
        job.ulimits = limits.isEmpty ? nil : limits
        if let deadline { job.objective = ["deadline": deadline] }
        if let deadline, let cpuTime { job.objective = ["deadline": deadline, "cpuTime": cpuTime] }
        if let deadline, let runTime { job.objective = ["deadline": deadline, "runTime": runTime] }
        return try .generated("<run>", from: job)
    }
}

/// The value of `--gpus`.
enum GPUChoice: Sendable, Equatable {
    case count(UInt8)
    case all

    /// The most GPUs that a job file may ask for.
    private static let limit = 64

    init(_ text: String) throws {
        if let count = UInt8(text) {
            self = .count(count)
        } else if text == "all" {
            self = .all
        } else {
            throw ArgumentProblem(description: "write a number or all; the cluster chooses the devices")
        }
    }

    /// The number to ask for; `all` is that of the working GPUs of the shared node that has the most.
    func resolved(_ options: ClusterOptions, in context: CommandContext) async throws -> UInt8 {
        if case .count(let count) = self { return count }
        let list = try await options.withConnection(in: context) { try await $0.call(.nodeList, WireNodeListRequest()) }
        let counts: [Int] = list.nodes.filter { $0.state == "alive" && $0.owner.isEmpty }.map { node in
            node.gpus.filter { $0.fault.isEmpty }.count
        }
        guard let most = counts.max(), most > 0 else {
            throw CommandFailure(.failure, "no available node has a GPU now; to wait for one, give a number: --gpus 1")
        }
        return UInt8(min(most, Self.limit))
    }
}

/// Parses a memory size, also accepting Docker's one-letter units (`512m`, `2g`), which are powers of 1024.
func parseDockerMemory(_ text: String) throws -> ByteCount {
    let unit = ["b": "B", "k": "KiB", "m": "MiB", "g": "GiB", "t": "TiB"][text.suffix(1).lowercased()]
    guard let unit, text.dropLast().last?.isLetter == false else { return try parseMemory(text) }
    return try parseMemory(text.dropLast() + unit)
}

/// The keys of a job document that these options set.
private struct Job: Encodable {
    enum Image: Encodable {
        case named(String), rootFolder(String)

        func encode(to encoder: any Encoder) throws {
            switch self {
            case .named(let text): try text.encode(to: encoder)
            case .rootFolder(let path): try ["rootfs": path].encode(to: encoder)
            }
        }
    }

    struct Mount: Encodable {
        let source: String
        let target: String
        let readOnly: Bool

        init(_ text: String) throws {
            let parts = text.split(separator: ":", omittingEmptySubsequences: false).map(String.init)
            guard parts.count >= 2, [[], ["ro"], ["rw"]].contains(parts[2...]),
                text.hasPrefix("/") || text.hasPrefix(".") || isDNSLabel(parts[0])
            else {
                throw CommandFailure(
                    .usage,
                    "-v \(text): write /path:/target, ./path:/target or VOLUME:/target, with :ro to only read"
                )
            }
            source = parts[0]
            target = parts[1]
            readOnly = parts.last == "ro"
        }
    }

    struct Volume: Encodable {
        let name: String
        let to: String
        let readOnly: Bool
    }

    struct Dataset: Encodable {
        let name: String
        let to: String

        init(_ text: String) throws {
            let reference = String(text.prefix { $0 != ":" })
            let standardTarget = "/data/" + String(reference.prefix { $0 != "@" })
            let target = reference == text ? standardTarget : String(text.dropFirst(reference.count + 1))
            guard DatasetReference(text: reference) != nil, target.hasPrefix("/"), !target.contains(":") else {
                throw CommandFailure(.usage, "--dataset \(text): write NAME, NAME@VERSION or NAME:/target")
            }
            name = reference
            to = target
        }
    }

    struct GPUs: Encodable {
        private enum Key: CodingKey { case count, memory, shared, checkpoint }

        let count: UInt8
        let share: Int64?
        let checkpoint: Bool

        func encode(to encoder: any Encoder) throws {
            guard share != nil || checkpoint else { return try count.encode(to: encoder) }
            var keys = encoder.container(keyedBy: Key.self)
            try keys.encode(count, forKey: .count)
            try keys.encodeIfPresent(share, forKey: .memory)
            try keys.encode(share != nil, forKey: .shared)
            try keys.encode(checkpoint, forKey: .checkpoint)
        }
    }

    struct Resources: Encodable {
        var cpus: Double?
        var cpuLimit: Double?
        var memory: Int64?
        var gpus: GPUs?
        var maxMemory: Int64?
        var sharedMemory: Int64?
    }

    var name: String?
    var workingDirectory: String?
    var user: String?
    var image: Image?
    var command: [String]?
    var arguments: [String]?
    var mounts: [Mount] = []
    var volumes: [Volume]?
    var datasets: [Dataset]?
    var timeLimit: String?
    var account: String?
    var env: [String: String] = [:]
    var resources = Resources()
    var objective: [String: String]?
    var hostname: String?
    var attended: Bool?
    var pull: String?
    var secrets: [[String: String]]?
    var capabilities: [String: [String]]?
    var stop: [String: String]?
    var ulimits: [String: String]?
    /// Makes the job fail instead of being recovered, because the user does not expect the command to run twice.
    var checkpoint: [String: String]? = ["recovery": "fail"]
}
