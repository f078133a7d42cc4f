import ControlMessages
import DatasetFiles
import FoundationEssentials
import Glibc
import JobModel
import LinuxSystem
import Reports

/// Receives one downloaded file, which gets its local name only when it is complete.
final class DownloadedFile {
    /// Nil for standard output.
    private let path: String?
    private let replaces: Bool
    private let options: ClusterOptions
    private let context: CommandContext
    private let display: TransferDisplay
    private var entry: WireFileEntry?
    private var partialPath: String?
    private var file: OwnedDescriptor?
    private var receivedBytes: Int64 = 0

    /// `target` is a file, a folder in which the file keeps the last name of `source`, or `-`.
    init(
        _ source: String,
        to target: String,
        replaces: Bool,
        options: ClusterOptions,
        in context: CommandContext
    ) throws {
        let isFolder = FileSystem.status(target, followingLinks: true)?.kind == .folder
        let path = target == "-" ? nil : isFolder ? "\(target)/\(Manifest.split(source).name)" : target
        if ["", ".", ".."].contains(Manifest.split(source).name) {
            throw CommandFailure(.usage, "'\(source)' is a folder; name a file in it")
        }
        if let path, let old = FileSystem.status(path) {
            guard old.kind == .file else {
                throw CommandFailure(.failure, "\(path) is not a regular file; name another, or - for standard output")
            }
            guard replaces else { throw Self.exists(path) }
        }
        self.path = path
        self.replaces = replaces
        self.options = options
        self.context = context
        display = TransferDisplay(options, in: context)
    }

    deinit {
        display.show(.ended)
        if let partialPath { _ = unsafe unlink(partialPath) }
    }

    /// Starts the file, or starts it again after an interruption.
    func begin(_ entry: WireFileEntry) throws {
        self.entry = entry
        guard let path else {
            if receivedBytes == 0 { return }
            throw CommandFailure(.failure, "the download was interrupted, so the output is incomplete; try again")
        }
        if let partialPath { _ = unsafe unlink(partialPath) }
        let partial = (Manifest.split(path).folder ?? ".") + "/godwit-\(UInt32.random(in: 0 ... .max)).part"
        do {
            file = try OwnedDescriptor(
                opening: partial,
                O_WRONLY | O_CREAT | O_EXCL,
                mode: entry.kind == "executable" ? 0o777 : 0o666
            )
        } catch { throw failure(error) }
        partialPath = partial
        receivedBytes = 0
    }

    func append(_ data: Data) throws {
        receivedBytes += Int64(data.count)
        guard path != nil else { return try context.output.send(Array(data)) }
        do { try file?.write(Array(data)) } catch { throw failure(error) }
        display.show(.progress(.receiving, doneBytes: receivedBytes, totalBytes: entry?.sizeBytes ?? 0))
    }

    /// Names the file, and prints the result.
    func finish() throws {
        display.show(.ended)
        guard let entry, receivedBytes == entry.sizeBytes else {
            throw CommandFailure(.failure, "the download is incomplete; try again")
        }
        guard let path, let partialPath else { return context.output.finish() }
        guard replaces || FileSystem.status(path) == nil else { throw Self.exists(path) }
        do throws(SystemError) {
            try file?.synchronize()
            try FileSystem.move(partialPath, to: path, durably: false)
        } catch { throw failure(error) }
        try options.print(entry, in: context) { _ in
            [printable("\(entry.path) is in \(path) (\(ByteCount.bytes(entry.sizeBytes)))")]
        }
    }

    private func failure(_ error: SystemError) -> CommandFailure {
        CommandFailure(.failure, "cannot write \(path ?? "the output"): \(error.reason)")
    }

    private static func exists(_ path: String) -> CommandFailure {
        CommandFailure(.failure, "\(path) exists; add --replace, or name another file")
    }
}
