package import ClusterModel

/// An amount of the two things that a file system can run out of: space and inodes.
package struct DiskUse: Sendable, Equatable {
    /// The default bytes-per-inode ratio of ext4, used to convert a space reserve into an inode reserve.
    package static let bytesPerFile: Int64 = 16 << 10
    /// No space and no inodes.
    package static let zero = DiskUse(bytes: 0, files: 0)

    /// Allocated space.
    package var bytes: Int64
    /// Inodes.
    package var files: Int64

    package init(bytes: Int64, files: Int64) {
        self.bytes = bytes
        self.files = files
    }

    /// Measures the paths together, without following links; nil if that takes longer than `timeout`.
    package static func of(_ paths: [String], timeout: Duration = .seconds(60)) async -> DiskUse? {
        guard let bytes = await count("--block-size=1", in: paths, timeout),
            let files = await count("--inodes", in: paths, timeout)
        else { return nil }
        return DiskUse(bytes: bytes, files: files)
    }

    /// Measures only the space of the paths.
    package static func bytes(of paths: [String]) async -> Int64? { await count("--block-size=1", in: paths) }

    // Runs du(1), which counts hard links once, handles paths of any length, and tolerates files that vanish.
    private static func count(_ unit: String, in paths: [String], _ timeout: Duration = .seconds(60)) async -> Int64? {
        guard !paths.isEmpty else { return 0 }
        let result = try? await ProcessRunner.run(
            .tool("du", ["--summarize", "--total", unit, "--files0-from=-"]),
            input: paths.flatMap { $0.utf8 + [0] },
            timeout: timeout,
            outputLimit: 1 << 28
        )
        guard let result, !result.hasTimedOut else { return nil }
        return result.outputText.split(separator: "\n").last.flatMap { Int64($0.prefix(while: \.isNumber)) }
    }

    /// Whether this amount is at least `other`, in both space and inodes.
    package func covers(_ other: DiskUse) -> Bool { bytes >= other.bytes && files >= other.files }

    package static func + (left: Self, right: Self) -> Self {
        Self(bytes: left.bytes + right.bytes, files: left.files + right.files)
    }

    package static func - (left: Self, right: Self) -> Self {
        Self(bytes: left.bytes - right.bytes, files: left.files - right.files)
    }

    package static func / (left: Self, divisor: Int64) -> Self {
        Self(bytes: left.bytes / divisor, files: left.files / divisor)
    }
}

extension FileSystem.Space {
    /// The space that jobs must leave free: 5 % of the file system, up to 2 GiB.
    package static func reserve(of total: ByteCount) -> ByteCount { min(.bytes(total.rawValue / 20), .gibibytes(2)) }

    /// The space and inodes that users' work must leave free.
    package var reserve: DiskUse {
        let files = Self.reserve(of: .bytes(totalFiles * DiskUse.bytesPerFile)).rawValue / DiskUse.bytesPerFile
        return DiskUse(bytes: Self.reserve(of: total).rawValue, files: files)
    }

    /// The space and inodes that are free.
    package var free: DiskUse { DiskUse(bytes: available.rawValue, files: freeFiles) }
}

/// Runs `body` while calling `check` ten times a second, and cancels `body` if `check` throws.
///
/// Use it around programs that unpack, because a small archive can expand to fill any disk.
package func withSpaceCheck<Value: Sendable>(
    _ check: (@Sendable () async throws -> Void)?,
    during body: @escaping @Sendable () async throws -> Value
) async throws -> Value {
    guard let check else { return try await body() }
    return try await withThrowingTaskGroup(of: Value.self) { group in
        group.addTask(name: "disk.write") { try await body() }
        group.addTask(name: "disk.check") {
            while true {
                try await Task.sleep(for: .milliseconds(100))
                try await check()
            }
        }
        defer { group.cancelAll() }
        guard let value = try await group.next() else { throw CancellationError() }
        return value
    }
}
