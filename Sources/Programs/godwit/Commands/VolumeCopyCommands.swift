import ArgumentParser
import ControlMessages
import DatasetFiles
import JobClient
import JobModel
import Reports
import SwiftProtobuf

/// `godwit volume save`.
struct VolumeSave: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "save",
        abstract: "Save your volume as a version of a dataset.",
        discussion: """
            The version keeps the volume's restriction to sites, but no owners or modes. JSON: VolumeCopyReply.

              godwit volume save results results-backup
            """
    )

    @Argument(help: "The volume's name.")
    var name: String

    @Argument(help: "The dataset, which is created if it is missing.")
    var dataset: String

    @Flag(help: "Save although a job can write the volume; the files may then not fit together.")
    var allowInUse = false

    @Option(
        help: ArgumentHelp(
            "Leave out what this line of a .gitignore file matches; may be repeated. Credentials such as .ssh need a "
                + "pattern; '!*' saves them.",
            valueName: "pattern"
        )
    )
    var exclude: [String] = []

    @Flag(help: "Accept files that were withdrawn from this dataset.")
    var allowWithdrawn = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireVolumeOpenRequest()
        request.name = name
        request.purpose = .save
        request.dataset = dataset
        request.allowInUse = allowInUse
        request.exclude = exclude
        request.allowWithdrawn = allowWithdrawn
        return try await options.copyVolume(request, in: context) {
            $0.unchanged ? "is unchanged since" : "is saved as"
        }
    }
}

/// `godwit volume restore`.
struct VolumeRestore: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "restore",
        abstract: "Give your volume exactly the files of a dataset.",
        discussion: """
            The volume must be empty, and no job may be using it. It gets the version's restriction to sites. \
            JSON: VolumeCopyReply.

              godwit volume restore results results-backup@3
            """
    )

    @Argument(help: "The volume's name.")
    var name: String

    @Argument(help: "NAME or NAME@VERSION.")
    var dataset: String

    @Flag(help: "Move all files that the volume has to the trash.")
    var replace = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireVolumeOpenRequest()
        request.name = name
        request.purpose = .restore
        request.dataset = dataset
        request.replace = replace
        return try await options.copyVolume(request, in: context) { _ in "is restored from" }
    }
}

extension ClusterOptions {
    fileprivate func copyVolume(
        _ request: WireVolumeOpenRequest,
        in context: CommandContext,
        outcome: (WireDatasetTransferReply) -> String
    ) async throws -> ExitStatus {
        let display = TransferDisplay(self, in: context)
        let reply = try await withConnection(in: context) { agent in
            defer { display.show(.ended) }
            return try await agent.copyVolume(request) {
                let (done, total) = (Int64(clamping: $0.doneBytes), Int64(clamping: $0.totalBytes))
                display.show(.progress(.reading, doneBytes: done, totalBytes: total))
            }
        }
        for warning in reply.warnings { context.warn(printable(warning)) }
        let version = reply.version
        let files = version.fileCount == 1 ? "1 file" : "\(version.fileCount) files"
        let size = ByteCount.bytes(Int64(clamping: version.sizeBytes))
        try print(reply, in: context) { _ in
            [
                printable(
                    "volume \(request.name) \(outcome(version)) \(version.name)@\(version.version): \(files), \(size)"
                )
            ]
        }
        return .success
    }
}
