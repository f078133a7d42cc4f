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

/// `godwit volume get`.
struct VolumeGet: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "get",
        abstract: "Download one file of your volume.",
        discussion: """
            The local file appears only when it is complete. Links are not followed. JSON: FileEntry.

              godwit volume get results plots/loss.png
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

    @Flag(help: "Replace a file of the volume.")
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

/// `godwit volume save`.
struct VolumeSave: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "save",
        abstract: "Save your volume as a version of a data set.",
        discussion: """
            The version keeps the volume's restriction to sites, but no owners, times or modes. JSON: VolumeCopyReply.

              godwit volume save results results-backup
            """
    )

    @Argument(help: "The volume's name.")
    var name: String

    @Argument(help: "The data set, which is created if it is missing.")
    var dataset: String

    @Flag(help: "Save although a job can write the volume; the files may then not fit together.")
    var allowInUse = false

    @Flag(help: "Accept files that were withdrawn from this data set.")
    var allowWithdrawn = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireVolumeOpenRequest()
        request.name = name
        request.purpose = .save
        request.dataset = dataset
        request.allowInUse = allowInUse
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
        abstract: "Give your volume exactly the files of a data set.",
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

    @Flag(help: "Delete all files that the volume has.")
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

/// `godwit dataset ls`.
struct DatasetListFiles: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "ls",
        abstract: "List the files in a folder of a data set.",
        discussion: "It is audited like a download. JSON: FileListReply, with the SHA-256 of each file."
    )

    @Argument(help: "NAME or NAME@VERSION.")
    var name: String

    @Argument(help: "A folder in it. Default: its top.")
    var path: String?

    @Flag(name: .shortAndLong, help: "Also list the folders below it.")
    var recursive = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        var reply = WireFileListReply()
        reply.version = try await options.transfer(name, in: context) { transfer in
            try await transfer.retrying(.download) { agent, opened in
                let manifest = try await transfer.manifest(of: opened, through: agent).manifest
                reply.entries = try manifest.listing(of: path ?? "", isRecursive: recursive).map(WireFileEntry.init)
                return opened.version
            }
        }.version
        try options.print(reply, in: context) { $0.files(reply) }
        return .success
    }
}

extension DatasetGet {
    /// Downloads one file of the version.
    func download(_ path: String, in context: CommandContext) async throws {
        let file = try DownloadedFile(path, to: folder, replaces: replace, options: options, in: context)
        _ = try await options.transfer(name, in: context) { transfer in
            try await transfer.retrying(.download) { agent, opened in
                var (manifest, read) = try await transfer.manifest(of: opened, through: agent)
                var splitter = ContentSplitter([try manifest.index(ofFile: path)], of: manifest)
                func write(_ parts: [ContentSplitter.Part]) throws {
                    for part in parts {
                        switch part {
                        case .begin(let entry): try file.begin(WireFileEntry(entry))
                        case .bytes(let data): try file.append(data)
                        }
                    }
                }
                read.files = splitter.selection
                try await agent.stream(.datasetDownload, read) { try write(splitter.split($0.data)) }
                try write(splitter.finish())
                return opened.version
            }
        }
        try file.finish()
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

extension Presentation {
    fileprivate func files(_ reply: WireFileListReply) -> [String] {
        guard !reply.entries.isEmpty else { return ["no files"] }
        let hasTimes = reply.version == 0
        let rows: [[String]] = reply.entries.map { entry in
            let size = ["file", "executable"].contains(entry.kind) ? bytes(UInt64(clamping: entry.sizeBytes)) : ""
            let path = printable(entry.kind == "link" ? "\(entry.path) -> \(entry.target)" : entry.path)
            return [entry.kind, size] + (hasTimes ? [timeText(entry.modifiedUnixSeconds)] : []) + [path]
        }
        return table(["KIND", "SIZE"] + (hasTimes ? ["MODIFIED"] : []) + ["PATH"], rows)
    }
}
