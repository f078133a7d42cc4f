import ForeignJobs
import Glibc
import LinuxSystem
import Reports
import SlurmCLI

/// An emulated Slurm command, such as `sbatch`; as in Slurm, every failure has the exit status 1.
struct SlurmProgram {
    private let name: String
    private let commandArguments: [String]

    /// Returns nil unless the arguments begin with `slurm` and the name of a Slurm command.
    init?(_ arguments: [String]) {
        guard arguments.count >= 2, arguments[0] == "slurm", SbatchCall.commands.contains(arguments[1]) else {
            return nil
        }
        name = arguments[1]
        commandArguments = Array(arguments.dropFirst(2))
    }

    /// The path of this executable.
    static var path: String {
        FileSystem.linkTarget("/proc/self/exe") ?? "godwit"
    }

    /// Returns the arguments, prefixed with `slurm NAME` if the program was started through a link such as `sbatch`.
    static func arguments(of line: [String]) -> [String] {
        // The release archive's launcher replaces argv[0], but `/proc/self/comm` keeps the link's name.
        let first = BundledPrograms.archive == nil ? line.first : try? FileSystem.readLine("/proc/self/comm")
        let name = String(first?.split(separator: "/").last ?? "")
        return (SbatchCall.commands.contains(name) ? ["slurm", name] : []) + line.dropFirst()
    }

    /// If this is `srun` inside a job, executes the container's init program, which starts the job step.
    static func execStepIfInJob(_ arguments: [String]) {
        let program = "/.godwit-init"
        guard arguments.starts(with: ["slurm", "srun"]), unsafe getenv("SLURM_JOB_ID") != nil, File.exists(program)
        else { return }
        let command: [String] = [program, "--srun"] + arguments.dropFirst()
        unsafe execv(program, command.map { unsafe strdup($0) } + [nil])
    }

    func run(in context: CommandContext) async -> ExitStatus {
        do {
            if let text = helpOrVersion {
                try context.output.send(text.map { $0 + "\n" }.joined())
                return .success
            }
            return try await context.reusingConnection {
                try await run(SlurmClient(name, in: $0).resolvingHostNames(in: commandArguments))
            }
        } catch is OutputClosed {
            return .success
        } catch {
            context.reportError(error, as: name)
            return .failure
        }
    }

    private func run(_ client: SlurmClient) async throws -> ExitStatus {
        switch name {
        case "sbatch": try await client.sbatch(commandArguments)
        case "srun": try await client.srun(commandArguments)
        case "salloc": try await client.salloc(commandArguments)
        case "squeue": try await client.squeue(commandArguments)
        case "sacct": try await client.sacct(commandArguments)
        case "seff": try await client.seff(commandArguments)
        case "sinfo": try await client.sinfo(commandArguments)
        case "scancel": try await client.scancel(commandArguments)
        case "scontrol": try await client.scontrol(commandArguments)
        default: try await client.sacctmgr(commandArguments)
        }
    }

    /// The answer to `--help` or `--version`.
    private var helpOrVersion: [String]? {
        guard let first = commandArguments.first else { return nil }
        if ["-V", "--version"].contains(first) || name == "scontrol" && first == "version" {
            return ["slurm \(SlurmCluster.version)"]
        }
        guard ["--help", "--usage"].contains(first) || first == "-h" && !["squeue", "sinfo"].contains(name) else {
            return nil
        }
        let (operands, options): (String, [String]) =
            switch name {
            case "sbatch": (" [SCRIPT [ARGUMENT...]]", SbatchCall.supportedOptions.map { "  --" + $0 })
            case "srun":
                (
                    " PROGRAM [ARGUMENT...]",
                    ["  the options of sbatch, and:"] + SbatchCall.stepOptions.map { "  --" + $0 }
                )
            case "salloc":
                (" [PROGRAM [ARGUMENT...]]", ["  the options of sbatch, except those for scripts, files and arrays"])
            case "squeue": ("", Squeue.help)
            case "sacct": ("", Sacct.help)
            case "seff": (" JOB...", [])
            case "sinfo": ("", Sinfo.help)
            case "scancel": (" [JOB...]", Scancel.help)
            case "scontrol": (" COMMAND", Scontrol.help)
            default: (" COMMAND", Sacctmgr.help)
            }
        return [
            "Usage: \(name) [OPTION...]\(operands)",
            "This is Godwit \(Godwit.version). The options mean what they mean in Slurm; see using/slurm.md in the manual.",
            "",
        ] + options
    }
}

extension CommandContext {
    /// Prints an error as Slurm's commands do.
    func reportError(_ error: any Error, as command: String) {
        let slurm = error as? SlurmError
        let text = slurm?.text ?? calendar.localized((error as? CommandFailure)?.message ?? "\(error)")
        diagnostics.write((slurm?.omitsPrefix == true ? "" : "\(command): error: ") + printable(text) + "\n")
    }
}
