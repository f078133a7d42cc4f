import Reports
import JobClient
import ArgumentParser
import JobModel
import ControlMessages
import LinuxSystem
import SwiftProtobuf

// Several files and folders in one `job submit`.
extension DocumentArgument {
    /// One file with its options and its content.
    typealias LoadedFile = (file: DocumentArgument, source: WireDocument)

    private static let fileLimit = 1000
    private static let scriptExtensions = [".sbatch", ".slurm", ".pbs"]
    /// The extensions of job files in a folder; `.sh` is left out, since most such files are not jobs.
    private static let jobFileExtensions = [".yaml", ".yml", ".json", ".nomad", ".hcl"] + scriptExtensions

    /// Creates the argument for a single file, with no script arguments and with the options copied from `other`.
    static func singleFile(_ file: String, like other: Self? = nil) -> Self {
        var document = Self()
        document.file = file
        document.image = other?.image
        document.arguments = []
        document.volumes = other?.volumes ?? []
        document.inputs = other?.inputs ?? []
        document.sbatch = other?.sbatch ?? []
        document.qsub = other?.qsub ?? []
        return document
    }

    /// Reads all named files and folders first, so that a wrong path is reported before anything is submitted.
    func files(in context: CommandContext) throws -> [LoadedFile] {
        var loaded: [LoadedFile] = []
        var paths = [file] + arguments
        if file == "-" || !File.exists(file + "/") {
            let source = try load(in: context)
            if arguments.isEmpty || Program.hasTerminator { return [(self, source)] }
            if try isScript(source, in: context) {
                if let other = arguments.first(where: { Self.scriptExtensions.contains(where: $0.hasSuffix) }) {
                    let note = "\(other) is an argument of \(file), not a job; submit several scripts by their folder"
                    context.diagnostics.write("godwit: \(oneLine(note))\n")
                }
                return [(self, source)]
            }
            loaded = [(.singleFile(file, like: self), source)]
            paths.removeFirst()
        } else if Program.hasTerminator, !arguments.isEmpty {
            throw CommandFailure(.usage, "arguments are for one script, and \(file) is a folder")
        }
        paths = try paths.flatMap(Self.paths)
        guard loaded.count + paths.count <= Self.fileLimit else {
            throw CommandFailure(
                .usage,
                "there are more than \(Self.fileLimit) files; submit them in parts, or as an array"
            )
        }
        let others = paths.map { Self.singleFile($0, like: self) }
        loaded += try others.map { ($0, try $0.load(in: context)) }
        return zip(loaded, WireDocument.joiningChronosJobs(loaded.map(\.source))).compactMap { original, joined in
            joined.map { (original.file, $0) }
        }
    }

    /// Expands a folder to its job files, sorted by name and without subfolders.
    ///
    /// Any other path is returned unchanged.
    private static func paths(_ path: String) throws -> [String] {
        let folder = path.hasSuffix("/") ? path : path + "/"
        guard !path.isEmpty, path != "-", File.exists(folder) else { return [path] }
        let names: [String]
        do { names = try FileSystem.list(folder) } catch { throw CommandFailure(.failure, "\(error)") }
        let files = names.sorted().filter { name in
            !name.hasPrefix(".") && jobFileExtensions.contains(where: name.hasSuffix)
                && !File.exists(folder + name + "/")
        }
        guard !files.isEmpty else {
            throw CommandFailure(
                .failure,
                "no file in \(path) ends in \(jobFileExtensions.joined(separator: ", ")); nothing was submitted"
            )
        }
        return files.map { folder + $0 }
    }
}

extension SubmitOptions {
    /// Submits files in order and stops at the first failure, since later jobs may depend on the job that failed.
    func submitAll(_ files: [DocumentArgument.LoadedFile], in context: CommandContext) async throws -> [WireJobSummary]
    {
        var jobs: [WireJobSummary] = []
        for (file, source) in files {
            do {
                let reply = try await submit(source, as: file, outcome: "it was not submitted", in: context)
                // Keep submitting even if the output pipe was closed.
                try? options.print(reply, in: context) { [$0.submissionText(reply)] }
                jobs.append(
                    .with {
                        $0.id = reply.id
                        $0.name = reply.name
                    }
                )
            } catch let failure as CommandFailure {
                failure.report(in: context)
                let remainingFiles = files.dropFirst(jobs.count + 1).map(\.source.name)
                let uncertaintyNote =
                    [.unreachable, .timedOut].contains(failure.status) ? ", which may have arrived" : ""
                throw CommandFailure(
                    failure.status,
                    "stopped at \(source.name)\(uncertaintyNote); submitted: \(jobs.isEmpty ? "none" : abbreviatedList(jobs.map(\.name)))"
                        + (remainingFiles.isEmpty ? "" : "; not tried: \(abbreviatedList(remainingFiles))")
                )
            }
        }
        return jobs
    }
}
