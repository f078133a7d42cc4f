import ArgumentParser
import ControlMessages
import DatasetFiles
import FoundationEssentials
import JobClient
import Methods
import Reports
import SwiftProtobuf
import Transport

/// `godwit dataset ls`.
struct DatasetListFiles: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "ls",
        abstract: "List the files in a folder of a dataset.",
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

extension DatasetFetch {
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
