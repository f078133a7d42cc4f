import ArgumentParser
import ControlAPI
import ControlMessages
import FoundationEssentials
import JobClient
import LinuxSystem
import Reports
import SwiftProtobuf
import TLS
import Transport

/// `godwit cluster backup`.
struct ClusterBackup: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "backup",
        abstract: "Save the cluster's state and keys to a file.",
        discussion: """
            'godwitd restore FILE' rebuilds the cluster from it after every voter has lost its disk. It holds jobs, \
            schedules, accounts, secrets, the keys of checkpoints, the audit log and usage records, but no \
            checkpoints, job output, certificates or configuration files.

            Anyone who can read an unencrypted backup can read every secret in it. The file has mode 0600, and appears \
            under its name only when complete. Requires the admin role, and is recorded in the audit log. JSON: \
            ClusterBackupReply without state.

              godwit cluster backup /backup/godwit.backup --replace --passphrase-file /root/passphrase
            """
    )

    @Argument(help: "The file to write.", completion: .file())
    var file: String

    @Option(
        help: ArgumentHelp("Encrypt the backup with the first line of this file (mode 0600).", valueName: "file"),
        completion: .file()
    )
    var passphraseFile: String?

    @Flag(help: "Replace the file if it exists.")
    var replace = false

    @Flag(help: "Leave out the usage and provenance records, and all but the newest audit log entries.")
    var withoutRecords = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if file.isEmpty || file == "-" { throw ValidationError("Name the file to write") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        guard replace || !File.exists(file) else {
            throw CommandFailure(.failure, "\(file) exists; name another file, or replace it with --replace")
        }
        let backup: WireClusterBackup
        do {
            let passphrase = try passphraseFile.map(BackupEnvelope.passphrase(in:))
            backup = try await options.withConnection(in: context) {
                try await WireClusterBackup(fetchingFrom: $0, withRecords: !withoutRecords)
            }
            try FileSystem.writeAtomically(backup.file(passphrase: passphrase), to: file, mode: 0o600)
        } catch let failure as RPCFailure {
            throw CommandFailure(failure.wire)
        } catch let error as TLSError {
            throw CommandFailure(.failure, error.message)
        } catch let error as SystemError {
            throw CommandFailure(.failure, "\(error)")
        }
        var summary = backup.content
        summary.state = Data()
        summary.recordPages = []
        if !summary.warning.isEmpty { context.diagnostics.write("godwit: \(oneLine(summary.warning))\n") }
        try options.print(summary, in: context) { style in
            [
                "saved cluster \(printable(summary.cluster)) to \(printable(file)) (\(style.bytes(summary.stateBytes)), mode 0600); "
                    + (passphraseFile == nil ? "it holds keys and is not encrypted" : "it is encrypted")
            ]
        }
        return .success
    }
}
