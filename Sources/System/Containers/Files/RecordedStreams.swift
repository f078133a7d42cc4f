package import JobModel
internal import Glibc
internal import LinuxSystem

/// A job's standard output and error, byte for byte, from its beginning up to some moment.
///
/// The shim appends to the copy in its container's folder. Other copies carry the output to the job's next container.
package struct RecordedStreams: Sendable, Equatable {
    private static let streams = [JobOutput.streamNames.output, JobOutput.streamNames.errors]
    /// An empty file that exists while nothing is missing.
    private static let mark = "complete"

    /// What the paths of the files begin with.
    let prefix: String

    package init(prefix: String) { self.prefix = prefix }

    /// Whether the files of both streams are there.
    package var exists: Bool { Self.streams.allSatisfy { FileSystem.status(prefix + $0)?.kind == .file } }

    /// Whether the files hold all that the job has printed.
    package var isComplete: Bool { FileSystem.exists(prefix + Self.mark) }

    /// Of both streams together.
    package var size: ByteCount { Self.streams.reduce(.zero) { $0 + size(of: $1) } }

    private func size(of stream: String) -> ByteCount { FileSystem.status(prefix + stream)?.size ?? .zero }

    func create(isComplete: Bool) throws {
        for stream in Self.streams { try FileSystem.writeReadable([], to: prefix + stream) }
        try setComplete(isComplete)
    }

    private func setComplete(_ isComplete: Bool) throws {
        guard isComplete else { return try FileSystem.removeAll(prefix + Self.mark) }
        try FileSystem.writePlain([], to: prefix + Self.mark)
    }

    /// Appends to a copy what it lacks, and makes it if need be; blocks its thread.
    ///
    /// At `end` it stops, and leaves the rest to the next call.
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

    /// Gives the files other names on the same file system, and copies them where that has no hard links.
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
        for name in [Self.mark] + Self.streams { try FileSystem.removeAll(prefix + name) }
    }
}

/// What the recorded streams of a new container begin with.
package enum EarlierOutput: Sendable, Equatable {
    /// The job starts from its beginning.
    case empty
    /// What the job's earlier containers have printed.
    case recorded(RecordedStreams)
    /// They have printed what this node does not have.
    case lost
}

extension ContainerFolder {
    var streams: RecordedStreams { RecordedStreams(prefix: "\(path)/streams/") }
}

extension ContainerRuntime {
    /// How many times the size of an ordinary log a job's stored output may have.
    static let storedOutputFactor = 64

    /// The most that is recorded of both streams together.
    package var streamLimit: ByteCount {
        let files = Double(configuration.logFileCount * Self.storedOutputFactor)
        return .bytes(Int64(saturating: Double(configuration.logFileLimit.rawValue) * files))
    }

    /// Nil when the container's output is only in its log.
    package func recordedStreams(of id: ContainerID) -> RecordedStreams? {
        guard let streams = try? folder(of: id).streams, streams.exists else { return nil }
        return streams
    }

    /// Makes the files that the shim appends to; with nil it records nothing.
    func prepareStreams(_ earlier: EarlierOutput?, in folder: ContainerFolder) async throws {
        guard let earlier else { return }
        do {
            try FileSystem.createFolder(folder.path + "/streams")
            guard case .recorded(let source) = earlier else {
                return try folder.streams.create(isComplete: earlier == .empty)
            }
            try await tryOnThread { try source.update(folder.streams) }
        } catch let error as SystemError { throw ContainerError(error, while: "preparing the job's stored output") }
    }

    /// Waits until the shim has recorded what a frozen container has left in its pipes, which CRIU does not dump.
    package func flushStreams(of id: ContainerID) async throws {
        let folder = try existingFolder(of: id)
        let path = folder.streams.prefix + "flush"
        try await tryOnThread {
            let pipe = try OwnedDescriptor(opening: path, O_RDWR | O_NONBLOCK)
            try pipe.write([0], path: path)
            // The shim takes the byte when it is done.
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
