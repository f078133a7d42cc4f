internal import LinuxSystem
internal import Synchronization

/// The `/etc/passwd` or `/etc/group` of a container that runs the node's programs as a user from a directory service.
///
/// The container cannot reach the sockets of SSSD or nslcd. It gets a copy of the node's file with its own entries
/// added, which each node makes anew.
enum UserDatabase: String, CaseIterable {
    case passwd, group

    private static let lookupTimeout = Duration.seconds(10)
    private static let cacheLifetime = Duration.seconds(60)
    private static let cacheLimit = 4096
    private static let byteLimit = 16 << 20
    /// The added lines by the arguments of `getent`, so that an array does not query the directory for each task.
    private static let cache = Mutex<[[String]: (lines: String, time: ContinuousClock.Instant)]>([:])

    private var path: String { "/etc/" + rawValue }
    private var nodeText: String { (try? FileSystem.readText(path, limit: Self.byteLimit)) ?? "" }

    /// The mounts for the files that lack one of the user's IDs.
    static func mounts(
        for user: RuntimeSpecification.Process.User,
        in folder: ContainerFolder
    ) -> [RuntimeSpecification.Mount] {
        allCases.filter { FileSystem.exists($0.path) && !$0.missingIDs(of: user, in: $0.nodeText).isEmpty }.map {
            RuntimeSpecification.Mount(
                destination: $0.path,
                type: "bind",
                source: folder.network($0.rawValue),
                options: ["bind", "rprivate", "nosuid", "nodev", "ro"]
            )
        }
    }

    /// Writes the files that a container mounts.
    static func write(for specification: RuntimeSpecification, in folder: ContainerFolder) async throws {
        for database in allCases {
            let file = folder.network(database.rawValue)
            guard specification.mounts.contains(where: { $0.source == file }) else { continue }
            let text = database.nodeText
            let added = await database.lookUp(database.missingIDs(of: specification.process.user, in: text))
            let content = text + (text.hasSuffix("\n") ? "" : "\n") + added
            try withErrorContext("writing the container's \(database.path)") { () throws(SystemError) in
                try FileSystem.writeReadable(Array(content.utf8), to: file)
            }
        }
    }

    /// The name that the node has for a user.
    static func name(ofUser uid: UInt32) async -> String? {
        await passwd.lookUp([String(uid)]).split(separator: ":").first.map(String.init)
    }

    /// Removes password hashes, which NIS shows to root, and the members of groups from the output of `getent`.
    func publicLines(of output: String) -> String {
        output.split(separator: "\n").compactMap { line -> String? in
            var fields = line.split(separator: ":", omittingEmptySubsequences: false)
            guard fields.count >= 4 else { return nil }
            fields[1] = "x"
            if self == .group { fields[3] = "" }
            return fields.joined(separator: ":") + "\n"
        }.joined()
    }

    private func missingIDs(of user: RuntimeSpecification.Process.User, in text: String) -> [String] {
        let ids = self == .passwd ? [user.uid] : [user.gid] + (user.additionalGids ?? [])
        let known = text.split(separator: "\n").compactMap { line in
            line.split(separator: ":", omittingEmptySubsequences: false).dropFirst(2).first.flatMap { UInt32($0) }
        }
        return Set(ids).subtracting(known).sorted().map { String($0) }
    }

    /// Asks the node's name service, and falls back to its last answer if it gives none.
    ///
    /// The lookup runs in another process, because a call of the C library cannot be given a timeout.
    private func lookUp(_ ids: [String]) async -> String {
        guard !ids.isEmpty else { return "" }
        let arguments = [rawValue] + ids
        let cached = Self.cache.withLock { $0[arguments] }
        if let cached, ContinuousClock.now - cached.time < Self.cacheLifetime { return cached.lines }
        let result = try? await ProcessRunner.run(
            .tool("getent", arguments),
            timeout: Self.lookupTimeout,
            outputLimit: Self.byteLimit
        )
        guard let result else { return cached?.lines ?? "" }
        let lines = result.output.isEmpty ? cached?.lines ?? "" : publicLines(of: result.outputText)
        Self.cache.withLock { entries in
            if entries.count >= Self.cacheLimit { entries.removeAll() }
            entries[arguments] = (lines, .now)
        }
        return lines
    }
}
