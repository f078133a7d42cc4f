import Reports
import JobClient
import ArgumentParser
import ControlMessages
import FoundationEssentials
import Glibc
import Methods

/// `godwit checkpoint export`.
struct CheckpointExport: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "export",
        abstract: "Export a checkpoint as a self-contained tar archive, for backup or another cluster.",
        discussion: """
            The archive holds the job's memory, including any secrets, and IS NOT ENCRYPTED, even if the cluster \
            encrypts its own copies. The file has mode 0600 and appears under its name only when complete. With --out - \
            it goes to standard output, for example into 'age' or 'gpg'. It contains the job file, the memory regions, \
            their index, and checksums for 'sha256sum -c SHA256SUMS', but not the job's image. Requires permission to \
            control the job. JSON: CheckpointExportReply without data.
            """
    )

    @OptionGroup var job: JobArgument
    @OptionGroup var selection: GenerationOption

    @Option(
        name: .customLong("out"),
        help: ArgumentHelp("The output file; - for standard output. Default: JOB-GENERATION.tar.", valueName: "file"),
        completion: .file(extensions: ["tar"])
    )
    var file: String?

    @Flag(help: "Replace the file if it exists.")
    var replace = false

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if file == "" { throw ValidationError("The name of the file is empty") }
    }

    func run(in context: CommandContext) async throws -> ExitStatus {
        if file == "-", context.output.isTerminal {
            throw CommandFailure(
                .usage,
                "refusing to write a tar archive to a terminal; name a file with --out, or redirect the output"
            )
        }
        var request = WireCheckpointExportRequest()
        request.job = job.reference
        request.generation = selection.generation ?? 0
        let finalRequest = request
        var result = WireCheckpointExportReply()
        var target: ArchiveFile?
        var received: UInt64 = 0
        try await options.withConnection(in: context) { connection in
            try await connection.stream(.checkpointExport, finalRequest) { reply in
                if received == 0 {
                    result.generation = reply.generation
                    result.totalBytes = reply.totalBytes
                    if file != "-" {
                        let name = job.job.split(separator: "/").last.map(String.init) ?? job.job
                        target = try ArchiveFile(file ?? "\(name)-\(reply.generation).tar", replaces: replace)
                    }
                }
                received += UInt64(reply.data.count)
                let bytes = [UInt8](reply.data)
                if let target { try target.write(bytes) } else { try context.output.send(bytes) }
            }
        }
        guard received > 0, received == result.totalBytes else {
            throw CommandFailure(
                .failure,
                "the agent sent \(received) of \(result.totalBytes) bytes of the checkpoint; nothing was kept, try again"
            )
        }
        guard let target else { return .success }
        try target.finish()
        try options.print(result, in: context) { style in
            [
                "checkpoint \(result.generation) of \(job.job) is in \(printable(target.path)), \(style.bytes(received)), mode 0600; it holds the "
                    + "job's memory and is not encrypted"
            ]
        }
        return .success
    }
}

/// A temporary file that is renamed to its final name when it is complete.
private final class ArchiveFile {
    let path: String
    private let temporaryPath: String
    private var descriptor: Int32

    init(_ path: String, replaces: Bool) throws {
        self.path = path
        temporaryPath = "\(path).\(getpid()).partial"
        if !replaces, unsafe access(path, F_OK) == 0 {
            throw CommandFailure(.failure, "\(path) already exists; name another file, or replace it with --replace")
        }
        descriptor = unsafe open(temporaryPath, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC | O_NOFOLLOW, 0o600)
        guard descriptor >= 0 else {
            throw CommandFailure(.failure, "cannot create \(temporaryPath): \(Self.errnoText())")
        }
    }

    deinit {
        guard descriptor >= 0 else { return }
        close(descriptor)
        unsafe unlink(temporaryPath)
    }

    func write(_ bytes: [UInt8]) throws {
        guard let problem = File.write(bytes, to: descriptor) else { return }
        throw CommandFailure(.failure, "cannot write \(path): \(unsafe String(cString: strerror(problem)))")
    }

    func finish() throws {
        guard fsync(descriptor) == 0, unsafe rename(temporaryPath, path) == 0 else {
            throw CommandFailure(.failure, "cannot write \(path): \(Self.errnoText())")
        }
        close(descriptor)
        descriptor = -1
    }

    private static func errnoText() -> String { unsafe String(cString: strerror(errno)) }
}

/// `godwit checkpoint import`.
struct CheckpointImport: GodwitCommand {
    static let configuration = CommandConfiguration.ofCommand(
        commandName: "import",
        abstract: "Import a checkpoint that 'checkpoint export' wrote, in this or another cluster.",
        discussion: """
            It becomes a suspended job of yours, which 'job restore' resumes on any node that has its image. With \
            --into it becomes the newest checkpoint of a job with the same image and command. A damaged, truncated or \
            altered archive is refused, and nothing is kept. Requires the admin role, unless the security \
            setting paths is relaxed. JSON: CheckpointImportReply.
            """
    )

    @Argument(
        help: ArgumentHelp("The archive; - for standard input.", valueName: "file"),
        completion: .file(extensions: ["tar"])
    )
    var file: String

    @Option(help: ArgumentHelp("The name of the new job. Default: its original name.", valueName: "name"))
    var name: String?

    @Option(
        help: ArgumentHelp("Add the checkpoint to this job instead of creating one.", valueName: "job"),
        completion: jobCompletion
    )
    var into: String?

    @OptionGroup(title: "Global options") var options: ClusterOptions

    func validate() throws {
        if name != nil, into != nil {
            throw ValidationError("--into names an existing job and --name a new one; give one of them")
        }
        if name == "" { throw ValidationError("The job's name is empty") }
        if into == "" { throw ValidationError("The job's name is empty") }
    }

    /// The size of an upload chunk, small enough that its request fits in one protocol frame.
    private static let chunkBytes = 1 << 20

    func run(in context: CommandContext) async throws -> ExitStatus {
        let descriptor = file == "-" ? STDIN_FILENO : unsafe open(file, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else {
            throw CommandFailure(.failure, "cannot open \(file): \(unsafe String(cString: strerror(errno)))")
        }
        defer { if descriptor != STDIN_FILENO { close(descriptor) } }
        var generator = SystemRandomNumberGenerator()
        let upload = String(generator.next() as UInt64, radix: 16) + "-upload"
        var reply = WireCheckpointImportReply()
        try await options.withConnection(in: context) { connection in
            reply = try await options.withProgress("importing \(file)", in: context) {
                var offset: UInt64 = 0
                // Read one chunk ahead, so that the last one can be marked as such.
                var chunk = try Self.read(descriptor, name: file)
                if chunk.isEmpty { throw CommandFailure(.failure, "\(file) is empty") }
                while true {
                    let next = try Self.read(descriptor, name: file)
                    var request = WireCheckpointImportRequest()
                    request.upload = upload
                    request.offset = offset
                    request.data = Data(chunk)
                    if next.isEmpty {
                        request.isLast = true
                        request.name = name ?? ""
                        if let into { request.into.nameOrID = into }
                    }
                    let answer = try await connection.call(.checkpointImport, request)
                    if next.isEmpty { return answer }
                    offset += UInt64(chunk.count)
                    chunk = next
                }
            }
        }
        try options.print(reply, in: context) { _ in
            let what = "checkpoint \(reply.generation) of \(printable(reply.jobName)) (\(printable(reply.jobID)))"
            return [
                into == nil
                    ? "imported as \(what), suspended; continue it with 'godwit job restore \(printable(reply.jobName))'"
                    : "imported as \(what)"
            ]
        }
        return .success
    }

    private static func read(_ descriptor: Int32, name: String) throws -> [UInt8] {
        var chunk = [UInt8](repeating: 0, count: chunkBytes)
        var count = 0
        while count < chunk.count {
            let done = count
            let bytesRead = unsafe chunk.withUnsafeMutableBytes {
                unsafe Glibc.read(descriptor, $0.baseAddress?.advanced(by: done), $0.count - done)
            }
            if bytesRead < 0 {
                if errno == EINTR { continue }
                throw CommandFailure(.failure, "cannot read \(name): \(unsafe String(cString: strerror(errno)))")
            }
            if bytesRead == 0 { break }
            count += bytesRead
        }
        return Array(chunk.prefix(count))
    }
}
