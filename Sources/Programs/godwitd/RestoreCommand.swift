import Agent
import ArgumentParser

/// `godwitd restore`.
struct RestoreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restore",
        abstract: "Restore a file of `godwit cluster backup` as a new single-node cluster.",
        discussion: """
            Use it when every voter has lost its disk; if one voter's disk is left, `godwitd recover` loses less. \
            Every change since the backup is lost. First stop the agents of the old cluster, including those that \
            joined after the backup; only workers may keep running. This machine needs a configuration and the \
            certificate of a node that is in the backup.

            The restore is refused if this node has a state, if a voter, a standby or a worker that still has a \
            leader answers, or if the file is damaged. Exit codes: 0 done, 1 refused or failed, 64 not confirmed, 78 \
            invalid configuration. See operating/backup.md in the manual.

              godwitd restore /backup/godwit.backup --passphrase-file /root/passphrase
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
