internal import JobModel
internal import Glibc
internal import LinuxSystem

/// An external program, such as runc or tar, whose failures to start or finish become a ``ContainerError``.
struct Tool: Sendable {
    let name: String
    let package: String
    let path: String

    /// Finds a program by name in `PATH`, or checks a path.
    init(_ name: String, package: String? = nil) throws(ContainerError) {
        self.name = FileSystem.name(of: name)
        self.package = package ?? self.name
        guard let path = Self.find(name) else {
            throw ContainerError(
                .toolMissing,
                "\(self.name) is not installed on this node (looked in \(Self.searchPath)).",
                remedy: "Install it, on Debian with: apt-get install \(self.package)"
            )
        }
        self.path = path
    }

    /// Creates a placeholder for a program that this node never runs.
    init(unused name: String) {
        self.name = name
        package = name
        path = name
    }

    /// Runs the program to completion; the caller checks the exit status.
    ///
    /// `forContainers` sets umask 022. The agent's umask could otherwise hide implicitly created folders from a
    /// container's users. `launcher` is a command that executes the program.
    func run(
        _ arguments: [String],
        through launcher: [String] = [],
        environment: [String] = ProcessRunner.toolEnvironment,
        input: String = "",
        forContainers: Bool = false,
        hasOwnKeyring: Bool = false,
        sandbox: WriteSandbox? = nil,
        mayConnect: (@Sendable (String, UInt16) -> Bool)? = nil,
        timeout: Duration
    ) async throws -> ProgramResult {
        let words = launcher + [path] + arguments
        var command = ProgramCommand(words[0], Array(words.dropFirst()), environment: environment)
        command.hasOwnKeyring = hasOwnKeyring
        let result: ProgramResult
        do {
            result = try await ProcessRunner.run(
                forContainers ? command.withStandardUmask : command,
                input: Array(input.utf8),
                timeout: timeout,
                mayConnect: mayConnect,
                sandbox: sandbox
            )
        } catch let error as SystemError {
            throw ContainerError(error, while: "starting \(name)")
        }
        if result.hasTimedOut {
            throw ContainerError(
                .timedOut,
                "\(name) \(arguments.first ?? "") did not end within \(timeout.text) and was stopped.",
                remedy: "Look at the load and the disk of this node, then try again."
            )
        }
        return result
    }

    /// An absolute path to an executable, or nil.
    static func find(_ name: String) -> String? {
        if name.contains("/") { return FileSystem.isExecutable(name) ? name : nil }
        return searchPath.split(separator: ":").map { "\($0)/\(name)" }.first { FileSystem.isExecutable($0) }
    }

    static var searchPath: String { ProcessRunner.toolSearchPath }
}

/// Extracts the last line of a tool's error output, without log decoration; Go programs put the cause there.
func lastErrorLine(of errorOutput: String) -> String {
    let lines = errorOutput.split(separator: "\n").map { String($0) }
    var line = lines.last(where: { !$0.allSatisfy(\.isWhitespace) }) ?? "it gave no reason."
    if let range = line.firstRange(of: "msg=\"") {
        line = String(line[range.upperBound...])
        if let end = line.lastIndex(of: "\"") { line = String(line[..<end]) }
    }
    return line.count > 500 ? "\(line.prefix(500))..." : line
}

/// Whether a program's error output reports a full disk or an exceeded quota.
func reportsFullDisk(_ errorOutput: String) -> Bool {
    errorOutput.contains("no space left on device") || errorOutput.contains("No space left on device")
        || errorOutput.contains("disk quota exceeded") || errorOutput.contains("Disk quota exceeded")
}

extension FileSystem {
    /// The last part of a path.
    static func name(of path: String) -> String { String(path.split(separator: "/").last ?? "") }

    /// Reads up to `count` bytes from the start of a file.
    static func readHead(_ path: String, count: Int) throws(SystemError) -> [UInt8] {
        // O_NONBLOCK keeps the open from waiting if the path is a FIFO.
        try OwnedDescriptor(opening: path, O_RDONLY | O_NONBLOCK).read(upTo: count)
    }

    /// The disk space of a tree, without following links; entries that vanish meanwhile count as zero.
    static func allocatedBytes(of path: String) -> ByteCount {
        var raw = stat()
        guard unsafe lstat(path, &raw) == 0 else { return .zero }
        var total = ByteCount.bytes(Int64(raw.st_blocks) * 512)
        if raw.st_mode & S_IFMT == S_IFDIR {
            for name in (try? list(path)) ?? [] { total = total + allocatedBytes(of: "\(path)/\(name)") }
        }
        return total
    }
}
