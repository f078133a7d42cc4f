import ArgumentParser
import ControlMessages
import FoundationEssentials
import JobClient
import LinuxSystem
import Methods
import Reports
import SwiftProtobuf
import TLS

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

              godwit cluster backup /backup/godwit.backup --force --passphrase-file /root/passphrase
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
    var force = false

    @Flag(help: "Leave out the usage records, and the audit log but for its newest entries.")
    var withoutRecords = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if file.isEmpty || file == "-" { throw ValidationError("Name the file to write") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        guard force || !File.exists(file) else {
            throw CommandFailure(.failure, "\(file) exists; name another file, or replace it with --force")
        }
        var backup = WireClusterBackup()
        do {
            let passphrase = try passphraseFile.map(BackupEnvelope.passphrase(in:))
            let secret = try SecureRandom.bytes(SealingKey.byteCount)
            backup.privateKey = Data(secret)
            backup.content = try await fetch(for: SealingKey(secret: secret).publicKey, in: context)
            let bytes = try BackupEnvelope.wrap(backup.serializedBytes(), passphrase: passphrase)
            guard bytes.count <= BackupEnvelope.byteLimit else { throw Self.tooLarge }
            try FileSystem.writeAtomically(bytes, to: file, mode: 0o600)
        } catch let error as TLSError {
            throw CommandFailure(.failure, error.message)
        } catch let error as SystemError {
            throw CommandFailure(.failure, "\(error)")
        }
        var summary = backup.content
        (summary.state, summary.recordPages) = (Data(), [])
        if !summary.warning.isEmpty { context.diagnostics.write("godwit: \(oneLine(summary.warning))\n") }
        try options.print(summary, in: context) { style in
            [
                "saved cluster \(printable(summary.cluster)) to \(printable(file)) (\(style.bytes(summary.stateBytes)), mode 0600); "
                    + (passphraseFile == nil ? "it holds keys and is not encrypted" : "it is encrypted")
            ]
        }
        return .success
    }

    private static var tooLarge: CommandFailure {
        CommandFailure(
            .failure,
            "the backup is larger than 1 GiB and could not be restored; nothing was written. Give --without-records, "
                + "and save the audit log with 'godwit audit export'"
        )
    }

    private func fetch(for publicKey: [UInt8], in context: CommandContext) async throws -> WireClusterBackupReply {
        var (first, state): (WireClusterBackupReply?, Data) = (nil, Data())
        var (pages, pageBytes) = ([Data](), 0)
        let request = WireClusterBackupRequest.with {
            ($0.publicKey, $0.withRecords) = (Data(publicKey), !withoutRecords)
        }
        try await options.withConnection(in: context) { connection in
            try await connection.follow(.clusterBackup, request) { reply in
                pages += reply.recordPages
                pageBytes += reply.recordPages.reduce(0) { $0 + $1.count }
                guard pageBytes <= BackupEnvelope.byteLimit else { throw Self.tooLarge }
                first = first ?? reply
                state += reply.state
                return state.count <= first?.stateBytes ?? 0
            }
        }
        guard var content = first, !state.isEmpty, state.count == content.stateBytes else {
            throw CommandFailure(.failure, "the agent sent an incomplete backup; nothing was written, try again")
        }
        (content.state, content.recordPages) = (state, pages)
        return content
    }
}
