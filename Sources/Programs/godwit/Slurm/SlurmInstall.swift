import ArgumentParser
import ForeignJobs
import Glibc
import LinuxSystem
import Reports

/// `godwit slurm`.
struct SlurmGroup: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "slurm",
        abstract: "Use the cluster with Slurm's commands.",
        discussion: """
            Each command also runs without its link, as in 'godwit slurm squeue --me'. See using/slurm.md in the manual.
            """,
        subcommands: [SlurmInstall.self]
    )
}

/// `godwit slurm install`.
struct SlurmInstall: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "install",
        abstract: "Link sbatch, squeue, sacct and Slurm's other commands into a folder.",
        discussion: """
            The links lead to this program. If the folder has another program with one of these names, nothing is \
            installed. To uninstall, delete the links.

              godwit slurm install ~/.local/bin
            """
    )

    @Argument(help: "The folder; it is created if necessary.", completion: .directory)
    var folder: String

    func validate() throws {
        if folder.isEmpty { throw ValidationError("The folder's name is empty") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        let program = SlurmProgram.path
        let links = SbatchCall.commands.map { "\(folder)/\($0)" }
        func isOurs(_ path: String) -> Bool {
            FileSystem.linkTarget(path).map { $0 == program || $0.split(separator: "/").last == "godwit" } ?? false
        }
        if let other = links.first(where: { FileSystem.status($0) != nil && !isOurs($0) }) {
            throw CommandFailure(.failure, "\(other) is another program; nothing was installed. Choose another folder")
        }
        do throws(SystemError) {
            try FileSystem.createFolder(folder)
            for link in links where FileSystem.linkTarget(link) != program {
                _ = unsafe unlink(link)
                guard unsafe symlink(program, link) == 0 else { throw .last("create the link", link) }
            }
        } catch { throw CommandFailure(.failure, "\(error); choose a folder that you can write to") }
        try context.output.send("linked \(SbatchCall.commands.joined(separator: ", ")) in \(printable(folder))\n")
        let found = (context.environment("PATH") ?? "").split(separator: ":").map { "\($0)/sbatch" }.filter(File.exists)
        if found.first.map(isOurs) != true {
            context.warn("put \(folder) at the start of PATH to use them")
        } else if let hidden = found.first(where: { !isOurs($0) }) {
            context.warn("they come before \(hidden) in PATH")
        }
        return .success
    }
}
