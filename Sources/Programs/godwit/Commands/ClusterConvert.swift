import ArgumentParser
import ClusterModel
import ForeignJobs
import JobClient
import Reports
import YAML

/// `godwit cluster convert`.
struct ClusterConvert: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "convert",
        abstract: "Convert TOSCA or RADL templates to a cluster file.",
        discussion: """
            Reads the templates of Infrastructure Manager and EC3, and merges several files. Comments in the output \
            explain each difference, and mark the values that you must fill in. Nothing is contacted. See \
            operating/templates.md in the manual.

              godwit cluster convert slurm.radl ubuntu-ec2.radl > lab.yaml
              godwit cluster convert cluster.yml --cloud openstack --input wn_num=4
            """
    )

    @Argument(
        help: ArgumentHelp("A TOSCA or RADL file.", valueName: "template"),
        completion: .file(extensions: ["yaml", "yml", "radl"])
    )
    var paths: [String]

    @Option(help: "The cloud for all machines. Default: those that the template's images name.")
    var cloud: TemplateCloud?

    @Option(name: .customLong("input"), help: TemplateInput.help, transform: TemplateInput.init)
    var inputs: [TemplateInput] = []

    func validate() throws {
        guard paths.count > ForeignCluster.sourceLimit else { return }
        throw ValidationError("name at most \(ForeignCluster.sourceLimit) templates")
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let contents = try paths.map { try File.read($0) }
        func failure(_ problems: [DocumentProblem], in index: Int) throws -> CommandFailure {
            try .invalid(
                problems,
                file: paths[index],
                content: contents[index],
                outcome: "nothing was converted",
                in: context
            )
        }
        var sources: [ForeignCluster.Source] = []
        for (index, path) in paths.enumerated() {
            do { sources.append(.init(name: path, text: try TextDecoder.read(contents[index]))) } catch {
                throw try failure([error], in: index)
            }
        }
        func read(_ text: String) throws(DocumentProblems) -> DocumentNode { try YAMLDocument.read(Array(text.utf8)) }
        let cluster: ForeignCluster
        do { cluster = try ForeignCluster(sources, inputs: inputs.byName, cloud: cloud, reader: read) } catch {
            throw try failure(error.problems, in: error.source)
        }
        try context.output.send(cluster.text)
        let names = cluster.differences.map(\.rawValue).joined(separator: ", ")
        if !names.isEmpty {
            context.diagnostics.write("godwit: the cluster differs in \(names); its comments say how\n")
        }
        context.diagnostics.write(
            "godwit: complete the \(cluster.blankCount) values that are marked 'fill in', and check the file with "
                + "'godwit cluster plan FILE'\n"
        )
        return .success
    }
}

extension TemplateCloud: ExpressibleByArgument {}

/// A parsed `--input NAME=VALUE` argument.
struct TemplateInput {
    static var help: ArgumentHelp {
        ArgumentHelp(
            "The value of a template's input, in place of its default; may be repeated.",
            valueName: "name=value"
        )
    }

    let name: String
    let value: String

    init(_ text: String) throws {
        guard let sign = text.firstIndex(of: "="), sign != text.startIndex else {
            throw ValidationError("give the input's name and its value, as in --input wn_num=4")
        }
        name = String(text[..<sign])
        value = String(text[sign...].dropFirst())
    }
}

extension [TemplateInput] {
    /// The last value of each input.
    var byName: [String: String] { Dictionary(map { ($0.name, $0.value) }) { $1 } }
}
