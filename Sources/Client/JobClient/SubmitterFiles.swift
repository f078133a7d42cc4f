import ForeignJobs
import JobModel
package import Transport

/// The files that a submitter's jobs may name, by absolute paths.
package protocol SubmitterFiles: Sendable {
    /// The content of a file of at most 1 MiB.
    func read(_ path: String) throws -> [UInt8]

    /// The entries of a folder; empty when it cannot be listed.
    func names(in folder: String) -> [String]

    /// The metadata of a path, following symbolic links; nil if the path does not exist.
    func status(_ path: String) -> FileStatus?

    /// The error for a file that a job names but that is not among these, with the remedy that fits their source.
    func failure(forMissing path: String) -> RPCFailure

    /// The text of a symbolic link and its final destination; nil for anything else, and for a dangling link.
    func link(at path: String) -> (text: String, destination: String)?

    /// The same files, but `stream` leaves out of a folder what lines of a `.gitignore` file match.
    ///
    /// Credentials are left out too, unless a line includes them. The warning names them.
    func excluding(_ patterns: [String], in folder: String) throws -> (files: any SubmitterFiles, warning: String?)

    /// Streams a file or folder from `offset` on; unchanged content gives the same bytes each time.
    func stream(
        _ path: String,
        as form: StreamForm,
        from offset: UInt64,
        _ take: ([UInt8]) async throws -> Void
    ) async throws
}

/// The form in which a path is streamed.
package enum StreamForm: Sendable {
    /// The bytes of a file.
    case file
    /// A folder as a tar archive.
    case archive
    /// The same archive without modification times, and with the modes that a container would see.
    case normalizedArchive
}

/// The metadata of a local file or folder.
package struct FileStatus: Sendable {
    enum Kind { case file, folder, other }

    var kind: Kind
    var isExecutable = false
    /// Modification time and size, as `stat -c %Y.%s` prints them.
    var modificationStamp = "0.0"
}

extension SubmitterFiles {
    package func failure(forMissing path: String) -> RPCFailure {
        RPCFailure.local(
            "there is no file or folder \(path) on this machine; correct `from`, or mount a path on the node"
        )
    }

    package func excluding(_ patterns: [String], in folder: String) -> (files: any SubmitterFiles, warning: String?) {
        (self, nil)
    }

    func exists(_ path: String) -> Bool { status(path) != nil }

    func isFolder(_ path: String) -> Bool { status(path)?.kind == .folder }

    /// Whether an image's path is a root file system, as opposed to an archive or an OCI layout.
    package func isRootFolder(_ path: String) -> Bool { isFolder(path) && !exists(path + "/oci-layout") }

    /// The lines `NAME=text` and `NAME` of an environment file; `key` is the option or job key that names it.
    package func variables(in path: String, namedBy key: String) throws -> [String] {
        let bytes = try read(path)
        do { return try EnvironmentFile.lines(bytes) } catch {
            throw SubmissionFailure.usage("\(key) \(path), line \(error.position.line): \(error.message)")
        }
    }
}

/// Files in memory, for tests and for a submitter on another machine.
///
/// A folder exists implicitly if it contains a file. Folders can be listed, but not uploaded.
package struct InMemoryFiles: SubmitterFiles {
    private let contents: [String: [UInt8]]

    package init(_ contents: [String: [UInt8]] = [:]) { self.contents = contents }

    package func read(_ path: String) throws -> [UInt8] {
        guard let bytes = contents[path] else { throw RPCFailure.local("cannot open \(path): no such file was given") }
        return bytes
    }

    package func names(in folder: String) -> [String] {
        let prefix = folder.hasSuffix("/") ? folder : folder + "/"
        let below = contents.keys.filter { $0.hasPrefix(prefix) }
        return Set(below.map { String($0.dropFirst(prefix.count).prefix { $0 != "/" }) }).sorted()
    }

    package func status(_ path: String) -> FileStatus? {
        if let bytes = contents[path] { return FileStatus(kind: .file, modificationStamp: "0.\(bytes.count)") }
        return names(in: path).isEmpty ? nil : FileStatus(kind: .folder)
    }

    package func link(at path: String) -> (text: String, destination: String)? { nil }

    package func stream(
        _ path: String,
        as form: StreamForm,
        from offset: UInt64,
        _ take: ([UInt8]) async throws -> Void
    ) async throws {
        guard form == .file else { throw RPCFailure.local("\(path) is a folder; name its files one by one") }
        let bytes = try read(path)
        for start in stride(from: Int(clamping: offset), to: bytes.count, by: 256 << 10) {
            try await take(Array(bytes[start...].prefix(256 << 10)))
        }
    }
}
