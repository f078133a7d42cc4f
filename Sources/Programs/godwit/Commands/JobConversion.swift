import ArgumentParser
import JobModel
import ControlMessages
import ForeignJobs

/// `godwit job convert`.
struct JobConvert: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "convert",
        abstract: "Convert a job file of another system to a Godwit job file.",
        discussion: """
            Reads Slurm and PBS scripts, Kubernetes Jobs and CronJobs, Marathon and Chronos JSON or TOSCA nodes, Nomad \
            jobs and Compose files. Comments in the output explain each difference. No agent is needed. See \
            using/other-systems.md in the manual.

              godwit job convert job.yaml > godwit.yaml
              godwit job convert run.sbatch --image python:3.12 -- data.csv
            """
    )

    @OptionGroup var document: DocumentArgument

    @Flag(help: "Print the file's stack, services or OSCAR functions as 'apply' reads them.")
    var service = false

    func run(in context: CommandContext) async throws -> ExitStatus {
        let source = try document.load(in: context)
        let jobs = try document.converted(source, asServices: service, in: context)
        guard !jobs.isEmpty else {
            let help = "'godwit job convert --help' lists the formats, and a Godwit job file needs no conversion"
            throw CommandFailure(.failure, "\(source.name) is not in a known format of another system; \(help)")
        }
        try context.output.send(jobs.text)
        let names = jobs.differences(beyond: []).map(\.rawValue).joined(separator: ", ")
        if !names.isEmpty {
            context.diagnostics.write(
                "godwit: the \(service ? "service" : "job") differs in \(names); its comments say how\n"
            )
        }
        return .success
    }
}

/// The `--accept` option: the ways in which a job converted from another system's file may behave differently.
struct AcceptedDifferences: ParsableArguments {
    @Option(
        name: .customLong("accept"),
        help: ArgumentHelp(
            "Accept this difference when running another system's file; may be repeated or comma-separated.",
            valueName: "name"
        ),
        completion: .list(Difference.allCases.map(\.rawValue))
    )
    var lists: [String] = []

    private var acceptedNames: [String] { lists.flatMap { $0.split(separator: ",").map(String.init) } }
    var all: [Difference] { acceptedNames.compactMap(Difference.init) }

    func validate() throws {
        guard let unknownName = acceptedNames.first(where: { Difference(rawValue: $0) == nil }) else { return }
        let names = Difference.allCases.map(\.rawValue)
        let remedy = closestText(to: unknownName, among: names) ?? "one of " + names.joined(separator: ", ")
        throw ValidationError("--accept does not know '\(unknownName)'; use \(remedy)")
    }
}

/// A parsed `--volume NAME=FOLDER` argument.
struct NamedVolume {
    let name: String
    /// An absolute path, or one relative to the working directory.
    let folder: String

    init(_ text: String) throws {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        guard parts.count == 2, !parts.contains("") else {
            throw ValidationError("give the volume's name in the file and its folder, as in --volume data=/srv/data")
        }
        name = parts[0]
        folder = parts[1]
    }
}
