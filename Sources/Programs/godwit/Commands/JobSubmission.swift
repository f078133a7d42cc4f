import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import ForeignJobs
import FoundationEssentials
import Methods

/// A job document on the command line.
struct DocumentArgument: ParsableArguments {
    @Argument(
        help: ArgumentHelp(
            "The job's file; - reads standard input. Relative paths in YAML and JSON start at its folder.",
            valueName: "file"
        ),
        completion: .file(extensions: ["yaml", "yml", "json", "sbatch", "slurm", "pbs", "sh", "nomad", "hcl"])
    )
    var file: String

    @Option(
        help: ArgumentHelp(
            "The image for another system's file: python:3.12, ./image.tar, or ./folder with a root file system. Default: the file's, else the cluster's.",
            valueName: "image"
        )
    )
    var image: String?

    @Option(
        name: .customLong("volume"),
        help: ArgumentHelp(
            "The folder on the nodes that stands for a claim of Kubernetes, or a volume of Nomad or compose; may be repeated.",
            valueName: "name=folder"
        ),
        transform: NamedVolume.init
    )
    var volumes: [NamedVolume] = []

    @Option(
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp(
            "Options of sbatch, which override those in a Slurm script: --sbatch '-t 30 -c 4'; may be repeated.",
            valueName: "options"
        )
    )
    var sbatch: [String] = []

    @Option(
        parsing: .unconditionalSingleValue,
        help: ArgumentHelp("The same with options of qsub, for a PBS script.", valueName: "options")
    )
    var qsub: [String] = []

    @Argument(help: ArgumentHelp("Arguments for a script, after --.", valueName: "argument"))
    var arguments: [String] = []

    /// The document as it is sent.
    func load(in context: CommandContext) throws -> WireDocument {
        var document = WireDocument()
        let bytes: [UInt8]
        if file == "-" {
            bytes = try context.readStandardInput()
            document.name = "<stdin>"
            document.workingDirectory = try File.workingDirectory()
        } else {
            bytes = try File.read(file)
            document.name = file
            document.workingDirectory = try File.folder(of: file)
        }
        document.content = Data(bytes)
        return document.normalized
    }
}

/// `godwit job submit`.
struct JobSubmit: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "submit",
        abstract: "Submit jobs.",
        discussion: """
            What the file can say: godwit help job-file. Its `files`, and an image that only this machine has, are sent first; \
            after a break the same command goes on where it was.

            A job whose deadline cannot be met, or whose image or mounted folder is missing, is refused with status 4, unless \
            --allow-infeasible accepts it all the same. With --wait the command follows the job and ends with its fate: 0 when it \
            completed, 1 when it failed or was cancelled. JSON: JobSubmitReply, with --wait followed by JobShowReply.

            Files of Slurm, PBS, Kubernetes, Marathon, Chronos, Nomad and compose are taken too. What is not carried over is \
            listed first; what would change the result is refused with status 4 unless --accept names it.

            Several files and folders are submitted in order, up to the first that fails: it and the rest are named, and \
            those before it go on. Their --wait is that of 'godwit job wait'. What follows a script is its arguments, so \
            several scripts are submitted by their folder.

              godwit job submit prepare.yaml train.yaml nightly/
              godwit job submit run.sbatch --image python:3.12 -- data.csv
              godwit job submit run.sbatch --sbatch '--time=30 --array=1-10'
              godwit job submit job.yaml --accept secrets,volumes
            """
    )

    @OptionGroup var document: DocumentArgument
    @OptionGroup var accepted: AcceptedDifferences

    @Flag(help: "Accept the job although its deadline cannot be met or something is missing.")
    var allowInfeasible = false

    @Flag(help: "Follow the job and end with its fate.")
    var wait = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let submission = SubmitOptions(options: options, accepted: accepted.all, allowInfeasible: allowInfeasible)
        let files = try document.files(in: context)
        guard files.count == 1, let (file, source) = files.first else {
            let jobs = try await context.keepingConnection { try await submission.submitAll(files, in: $0) }
            return wait ? try await JobFollower(options: options).waitForAll(jobs, in: context) : .success
        }
        let reply = try await submission.submit(source, as: file, outcome: "nothing was submitted", in: context)
        try options.print(reply, in: context) { [$0.submissionText(reply)] }
        guard wait else { return .success }
        let note = "godwit: job \(reply.name) goes on; follow it again with 'godwit job watch \(reply.id)'\n"
        return try await JobFollower(options: options, interruptNote: note).follow(reply.id, in: context)
    }
}

/// `godwit job plan`.
struct JobPlan: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "plan",
        abstract: "Say whether a job's deadline would hold and why, without submitting it.",
        discussion: """
            What the file can say: godwit help job-file. Ends with status 4 when the job is not possible: its deadline cannot be met, or \
            what it needs is not there. Files of other systems are taken as by 'godwit job submit'. JSON: JobPlanReply.
            """
    )

    @OptionGroup var document: DocumentArgument
    @OptionGroup var accepted: AcceptedDifferences
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await document.ask(
            outcome: "there is nothing to plan",
            accepting: accepted.all,
            attaching: .digests,
            options: options,
            in: context
        ) { document in
            var request = WireJobPlanRequest()
            request.document = document
            let question = request
            return try await options.withConnection(in: context) { try await $0.call(.jobPlan, question) }
        }
        context.warn(reply.sizeWarning)
        try options.print(reply, in: context) {
            $0.admissionLines(name: reply.name, reply.admission, node: reply.node, estimate: reply.estimate)
        }
        return reply.admission.verdict == .infeasible ? .refused : .success
    }
}
