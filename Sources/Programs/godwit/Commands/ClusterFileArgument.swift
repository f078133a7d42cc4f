import ArgumentParser
import ClusterFile
import ClusterModel
import ClusterSetup
import ControlMessages
import ForeignJobs
import JobClient
import Reports
import SwiftProtobuf
import YAML

/// The cluster file of a command, and what all such commands do before and after their work.
struct ClusterFileArgument: ParsableArguments {
    @Argument(
        help: ArgumentHelp("The cluster file.", valueName: "file"),
        completion: .file(extensions: ["yaml", "yml"])
    )
    var path: String

    /// Reads the file, and runs `body` with real machines and clouds.
    ///
    /// Only with `readsInputs` must the files that it names exist, so that a lost one cannot keep a cluster running.
    func operate(
        in context: CommandContext,
        readsInputs: Bool = false,
        _ body: (ClusterFile, inout ClusterOperator) async throws -> Void
    ) async throws -> ExitStatus {
        let environment = Dictionary(context.environmentNames.map { ($0, context.environment($0) ?? "") }) { $1 }
        let (file, clouds) = try load(in: context, environment: environment)
        let inputs = readsInputs ? try Self.inputs(of: file) : [:]
        let hosts = SSHHosts(file: file, environment: environment)
        let start = context.now()
        let dependencies = ClusterOperator.Dependencies(
            hosts: hosts,
            clouds: clouds,
            inputs: inputs,
            now: context.now,
            sleep: context.sleep,
            report: { context.diagnostics.write(Self.line(for: $0, after: context.now() - start) + "\n") }
        )
        context.onInterrupt("godwit: run the same command again to continue\n")
        var cluster = ClusterOperator(file, dependencies)
        do { try await body(file, &cluster) } catch {
            await hosts.close()
            guard let failure = error as? SetupFailure else { throw error }
            // Each machine's problem gets a line of its own.
            let lines = failure.description.split(separator: "\n").map(String.init)
            for line in lines.dropLast() { CommandFailure(.failure, line).report(in: context) }
            throw CommandFailure(.failure, lines.last ?? "the cluster could not be changed")
        }
        await hosts.close()
        return .success
    }

    private func load(
        in context: CommandContext,
        environment: [String: String]
    ) throws -> (ClusterFile, [SiteID: any SiteCloud]) {
        let bytes = try File.read(path)
        do {
            let home = context.environment("HOME").flatMap { $0.hasPrefix("/") ? $0 : nil }
            let file = try ClusterFile(YAMLDocument.read(bytes), folder: File.folder(of: path), home: home)
            var clouds: [SiteID: any SiteCloud] = [:]
            for site in file.sites where site.cloud != nil {
                clouds[site.name] = try siteCloud(for: site, of: file, environment: environment)
            }
            return (file, clouds)
        } catch let error as DocumentProblems {
            if (try? TextDecoder.read(bytes)).map(ForeignCluster.isTemplate) == true {
                let remedy = "make one of it with 'godwit cluster convert FILE'"
                throw CommandFailure(.failure, "\(path) is a template and not a cluster file; \(remedy)")
            }
            throw try CommandFailure.invalid(
                error.problems,
                file: path,
                content: bytes,
                outcome: "nothing was changed",
                in: context
            )
        } catch let failure as SetupFailure {
            throw CommandFailure(.failure, failure.description)
        }
    }

    /// Reads the files that will be sent, so that a missing one is found before anything is made.
    private static func inputs(of file: ClusterFile) throws -> [String: [UInt8]] {
        if case .file(let path)? = file.package, !File.exists(path) {
            throw CommandFailure(
                .failure,
                "the package \(path) does not exist; operating/install.md says how to get it"
            )
        }
        var inputs: [String: [UInt8]] = [:]
        for path in file.inputFiles { inputs[path] = try File.read(path) }
        return inputs
    }

    private static func line(for event: ClusterOperator.Event, after seconds: Double) -> String {
        let time = seconds.text(decimals: 1)
        let stamp = "[\(String(repeating: " ", count: max(0, 6 - time.count)))\(time) s]"
        return switch event {
        case .began(let step): "\(stamp) \(oneLine(step.summary))"
        case .finished(let step): "\(stamp) done: \(oneLine(step.summary))"
        case .note(let text): "note: \(oneLine(text))"
        }
    }
}

extension CommandFailure {
    /// The failure for a file that this program has checked, with an excerpt for each problem.
    static func invalid(
        _ found: [DocumentProblem],
        file path: String,
        content: [UInt8],
        outcome: String,
        in context: CommandContext
    ) throws -> Self {
        let problems = found.map { problem in
            WireDocumentProblem.with {
                $0.line = UInt32(clamping: problem.position.line)
                $0.column = UInt32(clamping: problem.position.column)
                $0.path = problem.path
                $0.message = problem.message
            }
        }
        let style = try OutputOptions.parse([]).presentation(on: context.diagnostics, in: context)
        let count = style.count(problems.count, "problem")
        var failure = CommandFailure(.failure, "\(path) has \(count); \(outcome)")
        failure.excerpt = documentExcerpt(problems, name: path, content: content, style: style)
        return failure
    }
}
