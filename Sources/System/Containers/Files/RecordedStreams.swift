package import JobModel
internal import Glibc
internal import LinuxSystem

/// An exact recording of a job's standard output and error, from the job's start up to some point.
///
/// The shim appends to the recording in its container's folder. Copies of it carry the output over to the job's next
/// container, for example after a restore.
package struct RecordedStreams: Sendable, Equatable {
    private static let streams = [JobOutput.streamNames.output, JobOutput.streamNames.errors]
    /// The name of a marker file that exists while the recording has no gap.
    private static let completeMarker = "complete"

    /// The common prefix of the files' paths.
    let prefix: String

    package init(prefix: String) { self.prefix = prefix }

    /// Whether the files of both streams are there.
    package var exists: Bool { Self.streams.allSatisfy { FileSystem.status(prefix + $0)?.kind == .file } }

    /// Whether the files hold all that the job has printed.
    package var isComplete: Bool { FileSystem.exists(prefix + Self.completeMarker) }

    /// The total size of both streams.
    package var size: ByteCount { Self.streams.reduce(.zero) { $0 + size(of: $1) } }

    private func size(of stream: String) -> ByteCount { FileSystem.status(prefix + stream)?.size ?? .zero }

    func create(isComplete: Bool) throws {
        for stream in Self.streams { try FileSystem.writeReadable([], to: prefix + stream) }
        try setComplete(isComplete)
    }

    private func setComplete(_ isComplete: Bool) throws {
        guard isComplete else { return try FileSystem.removeAll(prefix + Self.completeMarker) }
        try FileSystem.writePlain([], to: prefix + Self.completeMarker)
    }

    /// Creates `copy` if necessary and appends the bytes that `copy` lacks, blocking the calling thread.
    ///
    /// It stops at the deadline `end`, and the next call continues.
    package func update(_ copy: RecordedStreams, until end: ContinuousClock.Instant? = nil) throws {
        if !copy.exists { try copy.create(isComplete: false) }
        for stream in Self.streams {
            let source = try OwnedDescriptor(opening: prefix + stream, O_RDONLY | O_NOFOLLOW)
            let target = try OwnedDescriptor(opening: copy.prefix + stream, O_WRONLY | O_APPEND)
            try source.seek(to: copy.size(of: stream).rawValue)
            while case let bytes = try source.read(upTo: 1 << 20), !bytes.isEmpty {
                if let end, end < .now { return try copy.setComplete(false) }
                try target.write(bytes, path: copy.prefix + stream)
            }
        }
        try copy.setComplete(isComplete)
    }

    /// Hard-links the files to `copy`, or copies them if that fails.
    package func link(to copy: RecordedStreams, withMark: Bool = true) throws {
        for stream in Self.streams {
            let path = copy.prefix + stream
            try FileSystem.removeAll(path)
            if FileSystem.hardLink(path, to: prefix + stream) { continue }
            let source = try OwnedDescriptor(opening: prefix + stream, O_RDONLY)
            try source.copy(to: FileSystem.create(path, mode: 0o644), path: path)
        }
        if withMark { try copy.setComplete(isComplete) }
    }

    /// Deletes the files, if there are any.
    package func remove() throws {
        for name in [Self.completeMarker] + Self.streams { try FileSystem.removeAll(prefix + name) }
    }
}

/// The initial content of a new container's recorded streams.
package enum EarlierOutput: Sendable, Equatable {
    /// The job starts from its beginning.
    case empty
    /// The output of the job's earlier containers.
    case recorded(RecordedStreams)
    /// Earlier containers printed output that this node does not have.
    case lost
}

extension ContainerFolder {
    var streams: RecordedStreams { RecordedStreams(prefix: "\(path)/streams/") }
}

extension ContainerRuntime {
    /// The size limit of stored output, as a multiple of an ordinary log's limit.
    static let storedOutputFactor = 64

    /// The size limit of both recorded streams together.
    package var streamLimit: ByteCount {
        let files = Double(configuration.logFileCount * Self.storedOutputFactor)
        return .bytes(Int64(saturating: Double(configuration.logFileLimit.rawValue) * files))
    }

    /// The container's recorded streams; nil if its output goes only to the log.
    package func recordedStreams(of id: ContainerID) -> RecordedStreams? {
        guard let streams = try? folder(of: id).streams, streams.exists else { return nil }
        return streams
    }

    /// Creates the files to which the shim appends the streams unless `earlier` is nil, and those of a follower.
    func prepareStreams(
        _ earlier: EarlierOutput?,
        _ followed: FollowedOutput.Start?,
        in folder: ContainerFolder
    ) async throws {
        do {
            if let followed { try FollowedOutput(logs: folder.logs).create(followed) }
            guard let earlier else { return }
            try FileSystem.createFolder(folder.path + "/streams")
            guard case .recorded(let source) = earlier else {
                return try folder.streams.create(isComplete: earlier == .empty)
            }
            try await tryOnThread { try source.update(folder.streams) }
        } catch let error as SystemError { throw ContainerError(error, while: "preparing the job's stored output") }
    }

    /// Waits until the shim has drained a frozen container's output pipes, because CRIU does not dump their content.
    package func flushStreams(of id: ContainerID) async throws {
        let folder = try existingFolder(of: id)
        let path = folder.streams.prefix + "flush"
        try await tryOnThread {
            let pipe = try OwnedDescriptor(opening: path, O_RDWR | O_NONBLOCK)
            try pipe.write([0], path: path)
            // The shim consumes the byte when it has flushed.
            let end = ContinuousClock.now + .seconds(30)
            var request = pollfd(fd: pipe.rawValue, events: Int16(POLLIN), revents: 0)
            while unsafe poll(&request, 1, 0) != 0, folder.readExit() == nil {
                guard ContinuousClock.now < end else {
                    throw SystemError("wait for the shim at", path, code: ETIMEDOUT)
                }
                usleep(500)
            }
            _ = consume pipe
        }
    }
}
