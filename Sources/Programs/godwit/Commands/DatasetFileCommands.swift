import ArgumentParser
import ControlMessages
import DatasetFiles
import JobClient
import JobModel
import LinuxSystem
import Methods
import Reports
import SwiftProtobuf

/// The arguments that name a dataset and the source of the files for its new version.
struct DatasetSourceOptions: ParsableArguments {
    @Argument(help: "The name of the dataset.")
    var name: String

    @Argument(help: "A folder to upload, or an s3://BUCKET/PREFIX to refer to.", completion: .directory)
    var source: String?

    @Option(help: ArgumentHelp("Your secret with the key of the bucket.", valueName: "secret"))
    var login: String?

    @Flag(help: "Refer to the folder, which the nodes share, instead of uploading it.")
    var shared = false

    @Option(
        help: ArgumentHelp(
            "Leave out what this line of a .gitignore file matches; may be repeated.",
            valueName: "pattern"
        )
    )
    var exclude: [String] = []

    @Flag(help: "Accept files that were withdrawn from this dataset.")
    var allowWithdrawn = false

    func validate() throws {
        guard DatasetID(text: name) != nil else {
            throw ValidationError("The name of a dataset has 1 to 63 characters of a-z, 0-9 and -")
        }
        let isBucket = source?.contains("://") == true
        if isBucket, source.flatMap(S3Location.init(text:)) == nil {
            throw ValidationError("Write a folder, or s3://BUCKET/PREFIX")
        }
        // The message must not repeat the value, which may be the secret itself.
        guard isBucket == (login != nil), login.map(SecretUse.isValidName) ?? true else {
            throw ValidationError(
                "An s3:// source needs --login with the name of a secret; 'godwit secret set' stores one"
            )
        }
        if !exclude.isEmpty, source == nil || shared || isBucket {
            throw ValidationError("--exclude is only for a folder that is uploaded")
        }
        if shared, source?.hasPrefix("/") != true { throw ValidationError("--shared needs the folder's absolute path") }
    }

    /// Adds the version, and prints the result.
    func add(_ request: WireDatasetOpenRequest, with options: ClusterOptions, in context: CommandContext) async throws {
        let isUpload = source != nil && !shared && login == nil
        let reply = try await options.transfer(name, in: context) { transfer in
            transfer.request = request
            transfer.allowsWithdrawn = allowWithdrawn
            guard let source else { return try await request.create ? transfer.create() : transfer.scan(nil) }
            guard isUpload else {
                var externalSource = WireDatasetSource()
                externalSource.place = shared ? absolute(source, from: "/") : source
                externalSource.login = login ?? ""
                return try await transfer.scan(externalSource)
            }
            guard FileSystem.status(source, followingLinks: true)?.kind == .folder else {
                throw ContentError("\(source) is not a folder on this machine; for one on the nodes add --shared")
            }
            return try await transfer.upload(source, rules: .everything(except: exclude)).version
        }
        let verb = isUpload ? "sent" : "read"
        if DatasetID(rawValue: name).isPersonal {
            context.warn("the versions of a personal dataset are removed after 7 to 30 days without use")
        }
        try options.print(reply, in: context) { _ in
            guard reply.version > 0 else { return ["dataset \(name) is created, without a version"] }
            return [reply.line(reply.unchanged ? "is unchanged" : "is created", verb)]
        }
    }
}

extension WireDatasetTransferReply {
    fileprivate func line(_ outcome: String, _ verb: String) -> String {
        let size = ByteCount.bytes(Int64(clamping: sizeBytes))
        let transferred = ByteCount.bytes(Int64(clamping: transferredBytes))
        let files = fileCount == 1 ? "1 file" : "\(fileCount) files"
        return printable("dataset \(name)@\(version) \(outcome): \(files), \(size) (\(transferred) \(verb))")
    }
}

/// `godwit dataset create`.
struct DatasetCreate: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "create",
        abstract: "Create a dataset from a folder or a bucket.",
        discussion: """
            Repeat the command to resume an upload. Without a source, the dataset is empty until a job writes it. \
            JSON: DatasetTransferReply.

              godwit dataset create scans ./scans --site hospital
              godwit dataset create atlas s3://images/atlas --login storage
            """
    )

    @OptionGroup var version: DatasetSourceOptions

    @Option(
        name: .customLong("site"),
        help: ArgumentHelp("Keep the data within this site; may be repeated.", valueName: "site")
    )
    var sites: [String] = []

    @Option(help: ArgumentHelp("How many nodes keep each version. (default: 2)", valueName: "count"))
    var replicas: Int?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if let replicas, !(1...9).contains(replicas) { throw ValidationError("--replicas is from 1 to 9") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        var request = WireDatasetOpenRequest()
        request.name = version.name
        request.create = true
        request.sites = sites
        request.replicas = UInt32(replicas ?? 0)
        try await version.add(request, with: options, in: context)
        return .success
    }
}

/// `godwit dataset update`.
struct DatasetUpdate: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "update",
        abstract: "Add a version to a dataset.",
        discussion: """
            The version has exactly the files of the source, and only new content is sent. Without a source, the bucket \
            or shared folder of the newest version is read again. JSON: DatasetTransferReply.

              godwit dataset update scans ./scans
            """
    )

    @OptionGroup var version: DatasetSourceOptions

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func run(in context: CommandContext) async throws -> ExitStatus {
        try await version.add(.with { $0.name = version.name }, with: options, in: context)
        return .success
    }
}

/// `godwit dataset fetch`.
struct DatasetFetch: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "fetch",
        abstract: "Download a version of a dataset, or one of its files.",
        discussion: """
            Repeat the command to resume a download. A withdrawal cannot reach this copy. JSON: DatasetTransferReply, \
            or FileEntry with --file.

              godwit dataset fetch scans@3 ./scans
              godwit dataset fetch scans . --file 2027/index.csv
            """
    )

    @Argument(help: "NAME or NAME@VERSION.")
    var name: String

    @Argument(
        help: "A new or empty folder; with --file a file, a folder, or - for standard output.",
        completion: .directory
    )
    var folder: String

    @Option(help: ArgumentHelp("Download only this file.", valueName: "path"))
    var file: String?

    @Flag(help: "With --file, replace a local file.")
    var replace = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    /// The folder's path without trailing slashes.
    private var path: String { String(folder.dropLast(folder.reversed().prefix { $0 == "/" }.count)) }

    func validate() throws {
        if DatasetReference(text: name) == nil { throw ValidationError("For the dataset, \(DatasetReference.syntax)") }
        if replace, file == nil { throw ValidationError("--replace needs --file") }
        if file == nil, ["", ".", ".."].contains(path.split(separator: "/").last ?? "") {
            throw ValidationError("Name the folder to create, such as ./scans")
        }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        if let file {
            try await download(file, in: context)
            return .success
        }
        let reply = try await options.transfer(name, in: context) { try await $0.download(to: path) }
        try options.print(reply, in: context) { _ in [reply.line("is in \(path)", "received")] }
        return .success
    }
}

extension DatasetWithdraw {
    /// Finds the versions that contain the files.
    ///
    /// A node that holds the dataset does the search, so that the file names never reach the leader.
    func searchFiles(in context: CommandContext) async throws -> WireDatasetCommitRequest {
        let found = try await options.withConnection(in: context) { agent in
            var search = WireDatasetSearchRequest()
            search.node = try await agent.call(
                .datasetOpen,
                .with {
                    $0.name = name
                    $0.purpose = .search
                }
            ).node
            search.name = name
            search.paths = files
            search.dryRun = dryRun
            return try await agent.call(.datasetSearch, search)
        }
        if !found.unsearched.isEmpty {
            let versions = found.unsearched.map { "\(name)@\($0)" }.joined(separator: ", ")
            context.diagnostics.write(
                "godwit: removed versions cannot be searched; withdraw those that had the files: \(versions)\n"
            )
        }
        if found.copyCount > 0 {
            context.diagnostics.write(
                "godwit: other files with the same content stay in the dataset (\(found.copyCount))\n"
            )
        }
        if !dryRun {
            context.diagnostics.write(
                "godwit: delete the files at the source too; an update does not recognise those below 1 KiB\n"
            )
        }
        return found.withdrawal
    }
}
