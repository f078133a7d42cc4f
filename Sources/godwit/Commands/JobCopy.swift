import ArgumentParser
import ClusterModel
import LinuxSystem

/// `godwit job cp`.
struct JobCopy: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "cp",
        abstract: "Copy a file or folder out of the container of a job, or into it.",
        discussion: """
            It keeps its name in the destination, a folder that exists; files are replaced, folders merged. The job must run, \
            and its image must have tar, as this machine must. Write ./ before a path here that has a colon. There is no JSON.

              godwit job cp train:/results/model.pt .
              godwit job cp ./inputs 'sweep[17]:/data'
            """
    )

    /// A path here, or in a container.
    struct Place: ExpressibleByArgument {
        var job: String?
        var path: String

        init(argument: String) {
            let head = argument.prefix { $0 != ":" }
            let isInJob = !head.isEmpty && head.count < argument.count && !head.contains("/")
            (job, path) = isInJob ? (String(head), String(argument.dropFirst(head.count + 1))) : (nil, argument)
        }
    }

    @Argument(help: "The file or folder: PATH here, or JOB:PATH.")
    var source: Place

    @Argument(help: "The folder that it goes into: JOB:PATH, or PATH here.")
    var destination: Place

    @OptionGroup(title: "Global options") var options: ClusterOptions

    /// The source's last part, and the folder that has it.
    private var parts: (folder: String, name: String) {
        let names = source.path.split(separator: "/")
        let folder = (source.path.hasPrefix("/") ? "/" : "./") + names.dropLast().joined(separator: "/")
        return (folder, String(names.last ?? ""))
    }

    func validate() throws {
        if (source.job == nil) == (destination.job == nil) {
            throw ValidationError("Write one side as JOB:PATH, and the other as a path here")
        }
        if ["", ".", ".."].contains(parts.name) {
            throw ValidationError("End the source with the name of a file or folder")
        }
        if destination.job == nil, FileSystem.status(destination.path, followingLinks: true)?.kind != .folder {
            throw ValidationError(
                "There is no folder \(destination.path) here; the source goes into one, with its name"
            )
        }
        if source.job == nil, FileSystem.status(source.path) == nil {
            throw ValidationError("There is no \(source.path) here")
        }
    }

    func run(in surroundings: Surroundings) async throws -> ExitStatus {
        let member = "./" + parts.name
        let packing = ["-c", "-f", "-", "-C", parts.folder, member]
        // -o: files belong to who unpacks them.
        let unpacking = ["-x", "-o", "-f", "-", "-C", destination.path.isEmpty ? "." : destination.path]
        // What a container sends may claim to be anything.
        let guarded = unpacking + ["--no-same-permissions", "--no-wildcards", "--no-unquote", member]
        let isInward = source.job == nil
        return try await options.withConnection(in: surroundings) { agent in
            let job = source.job ?? destination.job ?? ""
            let there = try await RemoteCommand(["tar"] + (isInward ? unpacking : packing), in: job, through: agent)
            let here = try AttachedProgram(ProgramCommand("tar", isInward ? packing : guarded))
            defer { here.kill() }
            async let complaint = here.errors?.lastWords() ?? ""
            there.feed(from: isInward ? here.output : nil)
            var said: [UInt8] = []
            let status: Int32
            do {
                status = try await there.status {
                    if !isInward { _ = await here.write($0) }
                } errors: {
                    said = (said + $0).suffix(2000)
                }
            } catch {
                here.kill()
                throw error
            }
            here.closeInput()
            if status != 0, isInward { here.kill() }
            let (ownStatus, ownWords) = (await here.status(), await complaint)
            guard status != 0 || ownStatus != 0 else { return .success }
            let words = status == 0 ? "here: \(ownWords)" : "in the container: \(String(decoding: said, as: UTF8.self))"
            throw CommandFailure(.failure, "\(parts.name) was not copied, or only in part; \(words)")
        }
    }
}
