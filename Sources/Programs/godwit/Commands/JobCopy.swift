import JobClient
import ArgumentParser
import JobModel
import LinuxSystem

/// `godwit job cp`.
struct JobCopy: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "cp",
        abstract: "Copy a file or folder to or from a job's container.",
        discussion: """
            As with cp -r, the source goes into the destination if that is a folder, and otherwise takes its name. \
            Links are copied as links; LINK/ copies the folder that it points to, and FOLDER/. only the content. Files \
            are replaced, folders merged. The job must be running, and both its image and this machine need tar. Put \
            ./ before a local path that contains a colon. There is no JSON.

              godwit job cp train:/results/model.pt .
              godwit job cp train:/results/latest/ best
              godwit job cp ./inputs/. 'sweep[17]:/data'
            """
    )

    /// A local path, or a path in a job's container.
    struct Location: ExpressibleByArgument {
        var job: String?
        var path: String

        init(argument: String) {
            let head = argument.prefix { $0 != ":" }
            let isInJob = !head.isEmpty && head.count < argument.count && !head.contains("/")
            (job, path) = isInJob ? (String(head), String(argument.dropFirst(head.count + 1))) : (nil, argument)
        }
    }

    @Argument(help: "The source: a local PATH, or JOB:PATH.")
    var source: Location

    @Argument(help: "The destination folder or new name: JOB:PATH, or a local PATH.")
    var destination: Location

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if (source.job == nil) == (destination.job == nil) {
            throw ValidationError("Write one side as JOB:PATH, and the other as a local path")
        }
        if source.path.isEmpty { throw ValidationError("Name the file or folder to copy") }
        if destination.job == nil, !isFolder(destination.path), !isFolder(TarCopy.split(destination.path).folder) {
            throw ValidationError("There is no folder \(TarCopy.split(destination.path).folder) here")
        }
        if source.job == nil, FileSystem.status(source.path) == nil {
            throw ValidationError("There is no \(source.path) here")
        }
    }

    private func isFolder(_ path: String) -> Bool {
        FileSystem.status(path.isEmpty ? "." : path, followingLinks: true)?.kind == .folder
    }

    /// Tests for a folder in the container by running tar, the only program that the image must have.
    private func isFolder(_ path: String, in job: String, through agent: any AgentConnection) async throws -> Bool {
        let command = ["tar", "-c", "-f", "-", "--no-recursion", (path.hasPrefix("/") ? "" : "./") + path + "/."]
        let probe = try await RemoteCommand(command, in: job, through: agent)
        probe.sendInput(from: nil)
        var errorOutput: [UInt8] = []
        let status = try await probe.waitForExit(
            output: { _ in },
            errors: { errorOutput = (errorOutput + $0).suffix(2000) }
        )
        // On any other failure, assume a folder and let the copy report the error.
        return status == 0
            || !["No such file", "Not a directory"].contains {
                String(decoding: errorOutput, as: UTF8.self).contains($0)
            }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let isUpload = source.job == nil
        return try await options.withConnection(in: context) { agent in
            let job = source.job ?? destination.job ?? ""
            let intoFolder =
                isUpload ? try await isFolder(destination.path, in: job, through: agent) : isFolder(destination.path)
            let plan = TarCopy(source: source.path, destination: destination.path, isFolder: intoFolder)
            let (localArguments, remoteArguments) = plan.arguments(isUpload: isUpload)
            let remoteTar = try await RemoteCommand(["tar"] + remoteArguments, in: job, through: agent)
            let localTar = try AttachedProgram(ProgramCommand("tar", localArguments))
            defer { localTar.kill() }
            async let localErrorTail = localTar.errors?.errorTail() ?? ""
            remoteTar.sendInput(from: isUpload ? localTar.output : nil)
            var errorOutput: [UInt8] = []
            let status: Int32
            do {
                status = try await remoteTar.waitForExit {
                    if !isUpload { _ = await localTar.write($0) }
                } errors: {
                    errorOutput = (errorOutput + $0).suffix(2000)
                }
            } catch {
                localTar.kill()
                throw error
            }
            localTar.closeInput()
            if status != 0, isUpload { localTar.kill() }
            let localStatus = await localTar.status()
            let localErrors = await localErrorTail
            guard status != 0 || localStatus != 0 else { return .success }
            let errorText =
                status == 0
                ? "here: \(localErrors)" : "in the container: \(String(decoding: errorOutput, as: UTF8.self))"
            throw CommandFailure(
                .failure,
                "\(TarCopy.split(source.path).name) was not copied, or only in part; \(errorText)"
            )
        }
    }
}
