import ArgumentParser
import JobModel
import ControlMessages
import ForeignJobs
import Glibc
import LinuxSystem
import Methods
import YAML

/// `godwit job convert`.
struct JobConvert: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "convert",
        abstract: "Print a job file of another system as one of Godwit.",
        discussion: """
            Reads scripts of Slurm and PBS, a Job or CronJob of Kubernetes, JSON of Marathon and Chronos, a job of Nomad \
            and a compose file. Comments say what differs and why. No agent is asked.

              godwit job convert job.yaml > godwit.yaml
              godwit job convert run.sbatch --image python:3.12 -- data.csv
            """
    )

    @OptionGroup var document: DocumentArgument

    func run(in context: CommandContext) async throws -> ExitStatus {
        let source = try document.load(in: context)
        let (outcome, options) = ("nothing was converted", try OutputOptions.parse([]))
        guard
            let job = try document.translate(
                source,
                isExpected: true,
                outcome: outcome,
                options: options,
                isPrinted: true,
                in: context
            )
        else {
            let help = "'godwit job convert --help' names them, and a file of Godwit is submitted as it is"
            throw CommandFailure(.failure, "\(source.name) is of no other system that is known; \(help)")
        }
        try context.output.send(job.text(named: job.name))
        let names = job.differences(beyond: []).map(\.rawValue).joined(separator: ", ")
        if !names.isEmpty {
            context.diagnostics.write("godwit: the job differs in \(names); its comments say how\n")
        }
        return .success
    }
}

/// What the user allows a job to do otherwise than where it comes from.
struct AcceptedDifferences: ParsableArguments {
    @Option(
        name: .customLong("accept"),
        help: ArgumentHelp(
            "Run another system's file although it differs in this; may be repeated, or a list with commas.",
            valueName: "name"
        ),
        completion: .list(Difference.allCases.map(\.rawValue))
    )
    var lists: [String] = []

    private var words: [String] { lists.flatMap { $0.split(separator: ",").map(String.init) } }
    var all: [Difference] { words.compactMap(Difference.init) }

    func validate() throws {
        guard let word = words.first(where: { Difference(rawValue: $0) == nil }) else { return }
        let names = Difference.allCases.map(\.rawValue)
        let remedy = closestText(to: word, among: names) ?? "one of " + names.joined(separator: ", ")
        throw ValidationError("--accept does not know '\(word)'; use \(remedy)")
    }
}

/// What `--volume` says.
struct NamedVolume {
    let name: String
    /// Absolute, or from the folder in which the user stands.
    let folder: String

    init(_ text: String) throws {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 2, !parts.contains("") else {
            throw ValidationError("give the volume's name in the file and its folder, as in --volume data=/srv/data")
        }
        (name, folder) = (parts[0], parts[1])
    }
}

/// What a cluster adds to a file of another system.
struct ClusterSupply {
    /// For a file that names none.
    var image: Submitter.Image?
    /// What the user's jobs see among the node's own programs.
    var openFolders: [String] = []
    /// What the user may mount; nil when anything.
    var allowedFolders: [(path: String, isWritable: Bool)]?
    /// Those of the user.
    var secretNames: [String] = []
}

extension ClusterSupply {
    init(_ access: WireAccessReply, user: String?) {
        let paths = access.paths.filter { $0.user.isEmpty || $0.user == user }
        openFolders = paths.map(\.path).filter { $0 != "/" }
        // Without a Unix user, only administrators can mount folders at all, and they may mount any.
        if access.closedGates.contains("paths"), access.accounts.contains(where: { $0.user == user }) {
            allowedFolders = paths.map { ($0.path, $0.isWritable) }
        }
        if access.runsOnNodes { image = .rootFolder("/") }
        guard case let text = access.defaultImage, !text.isEmpty else { return }
        image = text.hasSuffix("/") ? .rootFolder(text) : .named(text)
    }
}

// Files of other systems.
extension DocumentArgument {
    /// The file as a job of Godwit, with what it needs of a ``ClusterSupply``; nil when it is of no other system.
    func translate(
        _ source: WireDocument,
        isExpected: Bool,
        outcome: String,
        asking cluster: ClusterOptions,
        in context: CommandContext
    ) async throws -> ForeignJob? {
        func translated(in supply: ClusterSupply) throws -> ForeignJob? {
            try translate(
                source,
                isExpected: isExpected,
                outcome: outcome,
                options: cluster.outputOptions,
                supply: supply,
                in: context
            )
        }
        var supply = ClusterSupply()
        var job: ForeignJob?
        var needsAccess = image == "/"
        do { if !needsAccess { job = try translated(in: supply) } } catch let failure as CommandFailure
            where image == nil && failure.problems.map({ $0.path == "image" && $0.line == 0 }) == [true]
        {
            needsAccess = true
        }
        // An older agent has neither a default nor secrets, and a user who may only plan has no secrets.
        func ask(_ question: (any AgentConnection) async throws -> Void) async throws {
            try await cluster.withConnection(in: context) {
                do { try await question($0) } catch let failure as CommandFailure
                    where [.failure, .forbidden].contains(failure.status)
                {}
            }
        }
        if needsAccess || job?.needsAllowedFolders == true {
            try await ask { supply = ClusterSupply(try await $0.call(.accessShow), user: $0.user) }
            job = try translated(in: supply)
        }
        guard job?.needsSecretNames == true else { return job }
        try await ask { supply.secretNames = try await $0.call(.secretList, .init()).secrets.map(\.name) }
        return try translated(in: supply)
    }

    /// The file as a job of Godwit; nil when it is of no other system.
    ///
    /// What cannot be read at all is left to the agent, unless another system's file `isExpected`.
    func translate(
        _ source: WireDocument,
        isExpected: Bool,
        outcome: String,
        options: OutputOptions,
        supply: ClusterSupply = ClusterSupply(),
        isPrinted: Bool = false,
        in context: CommandContext
    ) throws -> ForeignJob? {
        let bytes = Array(source.content)
        do throws(DocumentProblems) {
            if let text = ForeignJob.text(ofScript: bytes) ?? (try? SavedText.read(bytes)) {
                var submitter = submitter(of: source, in: context)
                (submitter.defaultImage, submitter.openFolders) = (supply.image, supply.openFolders)
                (submitter.secretNames, submitter.allowedFolders) = (supply.secretNames, supply.allowedFolders)
                (submitter.bytes, submitter.isPrinted) = (bytes, isPrinted)
                if let job = try ForeignJob(text: text, by: submitter, reader: Self.readYAML) { return job }
            }
            if isExpected { _ = try YAMLDocument.read(bytes) }
            return nil
        } catch {
            throw CommandFailure(error).located(in: source, outcome: outcome, options: options, in: context)
        }
    }

    private static func readYAML(_ text: String) throws(DocumentProblems) -> DocumentNode {
        try YAMLDocument.read(Array(text.utf8))
    }

    private func submitter(of source: WireDocument, in context: CommandContext) -> Submitter {
        var submitter = Submitter()
        submitter.fileName = file == "-" ? "script" : String(file.split(separator: "/").last ?? "")
        (submitter.fileFolder, submitter.isStandardInput) = (source.workingDirectory, file == "-")
        submitter.folder = (try? File.workingDirectory()) ?? source.workingDirectory
        (submitter.arguments, submitter.environment) = (arguments, context.environment)
        (submitter.sbatchOptions, submitter.qsubOptions) = (sbatch, qsub)
        (submitter.environmentNames, submitter.files) = (context.environmentNames, .local)
        // umask(2) can only be read by changing it, which other threads would notice.
        let status = (try? FileSystem.readText("/proc/self/status"))?.split(whereSeparator: \.isWhitespace) ?? []
        submitter.umask = status.drop { $0 != "Umask:" }.dropFirst().first.flatMap { Int($0, radix: 8) } ?? 0o077
        submitter.user = "\(getuid()):\(getgid())"
        let known = unsafe getpwuid(getuid()).map { unsafe String(cString: $0.pointee.pw_name) }
        submitter.userName = context.environment("USER") ?? known ?? "\(getuid())"
        var host = [CChar](repeating: 0, count: 256)
        _ = unsafe gethostname(&host, host.count - 1)
        submitter.host = String(decoding: host.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        // Scripts reckon with it, some in 32 bits.
        submitter.number = .random(in: 100_000_000..<1_000_000_000)
        submitter.hasEnvironmentFile = File.exists(source.workingDirectory + "/.env")
        submitter.file = { try? File.read($0) }
        for volume in volumes {
            submitter.volumes[volume.name] =
                (volume.folder.hasPrefix("/") ? "" : submitter.folder + "/") + volume.folder
        }
        submitter.image = image.map { text in
            guard text == "." || ["/", "./", "../"].contains(where: { text.hasPrefix($0) }) else { return .named(text) }
            let path = text.hasPrefix("/") ? text : submitter.folder + "/" + text
            return File.exists(path + "/") && !File.exists(path + "/oci-layout") ? .rootFolder(path) : .named(path)
        }
        return submitter
    }
}

extension CommandFailure {
    /// Problems that were found here, as an agent would tell them.
    fileprivate init(_ found: DocumentProblems) {
        self.init(.failure, found.description)
        problems = found.problems.map { problem in
            var wire = WireDocumentProblem()
            (wire.line, wire.column) = (UInt32(clamping: problem.place.line), UInt32(clamping: problem.place.column))
            (wire.path, wire.message) = (problem.path, problem.message)
            return wire
        }
    }
}
