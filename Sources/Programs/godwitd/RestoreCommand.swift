import Agent
import ArgumentParser

/// `godwitd restore`.
struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Restore a file of `godwit cluster backup` as a new single-node cluster.",
        discussion: """
            Use it when every voter has lost its disk; if one voter's disk is left, `godwitd recover` loses less. Every change \
            since the backup is lost. Stop all agents of the old cluster first. This machine needs a configuration and the \
            certificate of a node that is in the backup.

            The restore is refused if this node has a state, if an agent of the old cluster answers, or if the file is damaged. \
            Exit codes: 0 done, 1 refused or failed, 64 not confirmed, 78 invalid configuration.
            """
    )

    @Argument(help: "The backup.")
    var file: String

    @Option(help: "The configuration file of this node's agent (YAML or JSON).")
    var config = AgentProgram.defaultConfigurationPath

    @Option(help: ArgumentHelp("Decrypt the backup with the first line of this file (mode 0600).", valueName: "file"))
    var passphraseFile: String?

    @Flag(help: "Do not ask for confirmation.")
    var yes = false

    func run() async throws {
        try await AgentProgram.exitOnFailure {
            try await AgentProgram.restore(
                path: file,
                passphrasePath: passphraseFile,
                configurationPath: config,
                isConfirmed: yes
            )
        }
    }
}
