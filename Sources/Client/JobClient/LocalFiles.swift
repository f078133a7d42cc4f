import DatasetFiles
import Glibc
package import LinuxSystem
import Transport

/// The files on this machine, read with the permissions of the process.
package struct LocalFiles: SubmitterFiles {
    /// The maximum size of a job document, as specified in proto/control.proto.
    package static let documentLimitBytes = 1 << 20

    /// The members of the folders that are not uploaded whole.
    private var members: [String: [String]] = [:]

    package init() {}

    package func read(_ path: String) throws -> [UInt8] { try Self.read(path, limit: Self.documentLimitBytes) }

    package func names(in folder: String) -> [String] { (try? FileSystem.list(folder)) ?? [] }

    package func status(_ path: String) -> FileStatus? {
        var status = stat()
        guard unsafe stat(path, &status) == 0 else { return nil }
        let type = status.st_mode & S_IFMT
        return FileStatus(
            kind: type == S_IFREG ? .file : type == S_IFDIR ? .folder : .other,
            isExecutable: status.st_mode & 0o100 != 0,
            modificationStamp: "\(status.st_mtim.tv_sec).\(status.st_size)"
        )
    }

    package func link(at path: String) -> (text: String, destination: String)? {
        guard let text = FileSystem.linkTarget(path), let resolved = unsafe realpath(path, nil) else { return nil }
        defer { unsafe free(resolved) }
        return (text, unsafe String(cString: resolved))
    }

    package func excluding(
        _ patterns: [String],
        in folder: String
    ) throws -> (files: any SubmitterFiles, warning: String?) {
        do {
            let listing = try ArchiveListing(folder, excluding: patterns)
            var files = self
            files.members[folder] = listing.paths
            return (files, listing.warning)
        } catch let error as ContentError { throw RPCFailure.local(error.detail) }
    }

    package func stream(
        _ path: String,
        as form: StreamForm,
        from offset: UInt64,
        _ take: ([UInt8]) async throws -> Void
    ) async throws {
        do {
            guard form != .file else {
                let file = try OwnedDescriptor(opening: path, O_RDONLY)
                try file.seek(to: Int64(clamping: offset))
                while case let bytes = try file.read(upTo: 256 << 10), !bytes.isEmpty { try await take(bytes) }
                return
            }
            // The archive must be reproducible, because it is created once for the digest and again for the upload.
            var tarOptions = ["--create", "--format=gnu", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"]
            if form == .normalizedArchive { tarOptions += ["--mtime=@0", "--mode=u+w,a+rX,go-w,a-s"] }
            let selection = members[path] == nil ? ["."] : ["--no-recursion", "--null", "--files-from", "-"]
            let tar = try AttachedProgram(
                ProgramCommand("tar", tarOptions + ["--file", "-", "--directory", path] + selection)
            )
            defer { tar.kill() }
            if let names = members[path] {
                Task(name: "upload.names") {
                    _ = await tar.write(Array((".\0" + names.map { "./\($0)\0" }.joined()).utf8))
                    tar.closeInput()
                }
            }
            let errorOutput = Task(name: "upload.errors") { await tar.errors?.errorTail() ?? "" }
            var bytesToSkip = Int(clamping: offset)
            while let bytes = await tar.output.read() {
                if bytes.count > bytesToSkip { try await take(Array(bytes.dropFirst(bytesToSkip))) }
                bytesToSkip = max(0, bytesToSkip - bytes.count)
            }
            guard await tar.status() == 0 else {
                throw RPCFailure.local("cannot read all of \(path): \(await errorOutput.value)")
            }
        } catch let error as SystemError { throw RPCFailure.local("\(error)") }
    }

    /// Reads a file of at most `limit` bytes.
    package static func read(_ path: String, limit: Int) throws -> [UInt8] {
        let descriptor = unsafe open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw RPCFailure.local("cannot open \(path): \(errnoMessage())") }
        defer { close(descriptor) }
        return try read(descriptor: descriptor, name: path, limit: limit)
    }

    /// Reads to the end of the file, and throws if it exceeds `limit` bytes; `name` is used in error messages.
    package static func read(descriptor: Int32, name: String, limit: Int = documentLimitBytes) throws -> [UInt8] {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 << 10)
        while true {
            let count = unsafe chunk.withUnsafeMutableBytes { unsafe Glibc.read(descriptor, $0.baseAddress, $0.count) }
            if count < 0 {
                if errno == EINTR { continue }
                throw RPCFailure.local("cannot read \(name): \(errnoMessage())")
            }
            if count == 0 { return bytes }
            bytes += chunk[..<count]
            guard bytes.count <= limit else {
                throw RPCFailure.local("\(name) is larger than \(limit >> 10) KiB; is it the right file?")
            }
        }
    }

    private static func errnoMessage() -> String { unsafe String(cString: strerror(errno)) }
}

extension BlockingStream {
    /// The end of a program's standard error.
    package func errorTail() async -> String {
        var all: [UInt8] = []
        while let bytes = await read() { all = (all + bytes).suffix(2000) }
        return String(decoding: all, as: UTF8.self)
    }
}
