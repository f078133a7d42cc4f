import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import ForeignJobs
import FoundationEssentials
import Methods

extension ArgumentHelp {
    fileprivate static var image: Self {
        Self(
            "The image for another system's file: python:3.12, ./image.tar, or ./folder with a root file system. Default: the file's, else the cluster's.",
            valueName: "image"
        )
    }

    fileprivate static var volume: Self {
        Self(
            "The folder on the nodes to use for a Kubernetes claim, or a Nomad or Compose volume; may be repeated.",
            valueName: "name=folder"
        )
    }
}

/// The file of a service or function on the command line, which is never a batch script.
struct DefinitionArgument: ParsableArguments {
    @Argument(
        help: "The file; - reads standard input. Relative paths in it are resolved from its folder.",
        completion: .file(extensions: ["yaml", "yml", "json", "nomad", "hcl"])
    )
    var file: String

    @Option(help: .image)
    var image: String?

    @Option(name: .customLong("volume"), help: .volume, transform: NamedVolume.init)
    var volumes: [NamedVolume] = []

    @Option(name: .customLong("input"), help: TemplateInput.help, transform: TemplateInput.init)
    var inputs: [TemplateInput] = []

    var document: DocumentArgument {
        var document = DocumentArgument.singleFile(file)
        document.image = image
        document.volumes = volumes
        document.inputs = inputs
        return document
    }
}

/// A job document on the command line.
struct DocumentArgument: ParsableArguments {
    @Argument(
        help: ArgumentHelp(
            "The job file; - reads standard input. Relative paths in YAML and JSON are resolved from its folder.",
            valueName: "file"
        ),
        completion: .file(extensions: ["yaml", "yml", "json", "sbatch", "slurm", "pbs", "sh", "nomad", "hcl"])
    )
    var file: String

    @Option(help: .image)
    var image: String?

    @Option(name: .customLong("volume"), help: .volume, transform: NamedVolume.init)
    var volumes: [NamedVolume] = []

    @Option(name: .customLong("input"), help: TemplateInput.help, transform: TemplateInput.init)
    var inputs: [TemplateInput] = []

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
        help: ArgumentHelp(
            "Options of qsub, which override those in a PBS script; may be repeated.",
            valueName: "options"
        )
    )
    var qsub: [String] = []

    @Argument(help: ArgumentHelp("Arguments for a script, after --.", valueName: "argument"))
    var arguments: [String] = []

    /// Reads the job file, or standard input, into the document to send.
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
            For the file format, see: godwit help job-file. The job's `files`, and an image that only this machine \
            has, are uploaded first; repeating the command resumes an interrupted upload.

            A job whose deadline cannot be met, or whose image or mounted folder is missing, is refused with status 4, \
            unless you give --allow-infeasible. With --wait the exit status is 0 if the job completed, and 1 if it \
            failed or was cancelled. JSON: JobSubmitReply, with --wait followed by JobShowReply.

            Files of Slurm, PBS, Kubernetes, Marathon, Chronos, Nomad and Compose are accepted too. Settings that are \
            not carried over are listed first; a difference that could change the result is refused with status 4 \
            unless --accept names it. While such a job runs, submitting its file again gives NAME-2, NAME-3 and so on, \
            unless it has a schedule.

            Several files and folders are submitted in order, stopping at the first failure; jobs already submitted \
            keep running. With several files, --wait behaves like 'godwit job wait'. Words after a script are its \
            arguments, so submit several scripts by naming their folder.

              godwit job submit prepare.yaml train.yaml nightly/
              godwit job submit run.sbatch --image python:3.12 -- data.csv
              godwit job submit run.sbatch --sbatch '--time=30 --array=1-10'
              godwit job submit job.yaml --accept secrets,volumes
            """
    )

    @OptionGroup var document: DocumentArgument
    @OptionGroup var accepted: AcceptedDifferences

    @Flag(help: "Accept the job even if its deadline cannot be met or a path is missing.")
    var allowInfeasible = false

    @Flag(help: "Wait for the job; the exit status is 0 only if it completes.")
    var wait = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let submission = SubmitOptions(options: options, accepted: accepted.all, allowInfeasible: allowInfeasible)
        let files = try document.files(in: context)
        guard files.count == 1, let (file, source) = files.first else {
            let jobs = try await context.reusingConnection { try await submission.submitAll(files, in: $0) }
            return wait ? try await JobFollower(options: options).waitForAll(jobs, in: context) : .success
        }
        let reply = try await submission.submit(source, as: file, outcome: "nothing was submitted", in: context)
        try options.print(reply, in: context) { [$0.submissionText(reply)] }
        guard wait else { return .success }
        let note = "godwit: job \(reply.name) keeps running; follow it again with 'godwit job watch \(reply.id)'\n"
        return try await JobFollower(options: options, interruptNote: note).follow(reply.id, in: context)
    }
}

/// `godwit job plan`.
struct JobPlan: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "plan",
        abstract: "Check a job file and whether its deadline can be met, without submitting it.",
        discussion: """
            For the file format, see: godwit help job-file. Exits with status 4 if the deadline cannot be met or \
            something that the job needs is missing. Files of other systems are accepted as by 'godwit job submit'. \
            See using/deadlines.md in the manual. JSON: JobPlanReply.
            """
    )

    @OptionGroup var document: DocumentArgument
    @OptionGroup var accepted: AcceptedDifferences
    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        let reply = try await document.send(
            outcome: "there is nothing to plan",
            accepting: accepted.all,
            attaching: .digests,
            options: options,
            in: context
        ) { document in
            var request = WireJobPlanRequest()
            request.document = document
            let finalRequest = request
            return try await options.withConnection(in: context) { try await $0.call(.jobPlan, finalRequest) }
        }
        for warning in reply.warnings { context.warn(warning) }
        try options.print(reply, in: context) {
            $0.admissionLines(name: reply.name, reply.admission, node: reply.node, estimate: reply.estimate)
        }
        return reply.admission.verdict == .infeasible ? .refused : .success
    }
}
