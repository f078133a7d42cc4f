import ArgumentParser
import ControlMessages
import DatasetFiles
import FoundationEssentials
import Glibc
import JobClient
import JobModel
import LinuxSystem
import Methods
import Reports
import SwiftProtobuf
import Transport

/// `godwit volume ls`.
struct VolumeListFiles: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "ls",
        abstract: "List the files in a folder of your volume.",
        discussion: "JSON: FileListReply."
    )

    @Argument(help: "The volume's name.")
    var name: String

    @Argument(help: "A folder in it. Default: its top.")
    var path: String?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireFileListRequest()
        request.name = name
        request.path = path ?? ""
        var all = WireFileListReply()
        try await options.withConnection(in: context) { agent in
            repeat {
                let page = try await agent.listVolume(request)
                all.entries += page.entries
                request.pageToken = page.nextPageToken
            } while !request.pageToken.isEmpty
        }
        try options.print(all, in: context) { $0.files(all) }
        return .success
    }
}

/// `godwit volume fetch`.
struct VolumeFetch: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "fetch",
        aliases: ["get"],
        abstract: "Download one file of your volume.",
        discussion: """
            The local file appears only when it is complete. Links are not followed. JSON: FileEntry.

              godwit volume fetch results plots/loss.png
            """
    )

    @Argument(help: "The volume's name.")
    var name: String

    @Argument(help: "The file's path in the volume.")
    var path: String

    @Argument(help: "A local file or folder, or - for standard output.", completion: .file())
    var target = "."

    @Flag(help: "Replace a local file.")
    var replace = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        if ["", ".", ".."].contains(Manifest.split(path).name) {
            let remedy = "copy the whole volume with `godwit volume save` and `godwit dataset fetch`"
            throw CommandFailure(.usage, "'\(path)' is a folder; name a file in it, or \(remedy)")
        }
        let file = try DownloadedFile(path, to: target, replaces: replace, options: options, in: context)
        try await options.withConnection(in: context) { agent in
            var request = WireVolumeFileRequest()
            request.path = path
            request.ticket = try await agent.openVolume(name, to: .get)
            try await agent.stream(.volumeGet, request) {
                if $0.hasEntry { try file.begin($0.entry) } else { try file.append($0.data) }
            }
        }
        try file.finish()
        return .success
    }
}

/// `godwit volume put`.
struct VolumePut: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "put",
        abstract: "Upload one file to your volume.",
        discussion: """
            Jobs see the whole file or none of it. Missing folders are created. JSON: FileEntry.

              godwit volume put home ./settings.toml config/
            """
    )

    @Argument(help: "The volume's name.")
    var name: String

    @Argument(help: "The local file.", completion: .file())
    var file: String

    @Argument(help: "Its path in the volume, or a folder that ends with a slash. Default: the top.")
    var path: String?

    @Flag(help: "Replace a file of the volume, and keep the old one in the trash.")
    var replace = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        guard let status = FileSystem.status(file, followingLinks: true) else {
            throw CommandFailure(.failure, "cannot read \(file): \(SystemError.text(of: errno))")
        }
        guard status.kind == .file else {
            throw CommandFailure(
                .failure,
                "\(file) is not a regular file; upload a folder with `godwit dataset create`"
            )
        }
        var request = WireVolumeFileRequest()
        request.name = name
        request.path = path ?? ""
        if ["", "."].contains(Manifest.split(request.path).name) { request.path += "/" + Manifest.split(file).name }
        request.replace = replace
        request.executable = status.mode & 0o100 != 0
        request.sizeBytes = status.size.rawValue
        let display = TransferDisplay(options, in: context)
        let entry: WireFileEntry
        do {
            defer { display.show(.ended) }
            entry = try await options.withConnection(in: context) { agent in
                try await agent.putInVolume(request) { send in
                    let source = try OwnedDescriptor(opening: file, O_RDONLY)
                    var sentBytes: Int64 = 0
                    while case let piece = try source.read(upTo: ContentReader.pieceBytes), !piece.isEmpty {
                        try await send(Data(piece))
                        sentBytes += Int64(piece.count)
                        display.show(.progress(.sending, doneBytes: sentBytes, totalBytes: request.sizeBytes))
                    }
                    guard FileSystem.status(file, followingLinks: true) != status else { return }
                    throw CommandFailure(.failure, "\(file) has changed during the upload; try again")
                }
            }
        } catch let failure as RPCFailure {
            throw CommandFailure(failure.wire)
        } catch let error as SystemError { throw CommandFailure(.failure, "cannot read \(file): \(error.reason)") }
        try options.print(entry, in: context) { _ in
            [printable("\(entry.path) is in volume \(name) (\(ByteCount.bytes(entry.sizeBytes)))")]
        }
        return .success
    }
}
