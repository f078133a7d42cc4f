package import ClusterModel
import ControlMessages
import Glibc
import Joining
import TLS
package import Transport

/// The file in which a client caches the revocations of agent certificates.
///
/// Each connection reads the file once, and fetches the list only if the agent's handshake shows that it has changed.
/// Lines are appended in one write, so concurrent commands lose nothing.
package struct RevocationFile: Sendable {
    let path: String

    /// The size limit of the file, several times what one agent may add.
    private static let limitBytes = 32 << 20
    /// How long a command waits for the revocation list.
    ///
    /// After a timeout, the next command tries again.
    package var fetchTimeout = Duration.seconds(2)

    /// Places the file beside the identity file if the user owns that folder, and otherwise in `folder`, if given.
    static func of(identity path: String, cluster: ClusterID, else folder: String?) -> RevocationFile? {
        let identityFolder = Self.folder(of: path)
        var status = stat()
        if unsafe stat(identityFolder, &status) == 0, status.st_uid == geteuid(), status.st_mode & S_IWOTH == 0,
            unsafe access(identityFolder, W_OK) == 0
        {
            return RevocationFile(path: path + ".revoked")
        }
        return folder.map { RevocationFile(path: "\($0)/\(cluster).revoked") }
    }

    /// The file for a server without an identity: in its systemd state folder, else in the user's configuration.
    package static func forServer(in cluster: ClusterID) -> RevocationFile? {
        let folder = environmentVariable("STATE_DIRECTORY") ?? Contexts(environment: environmentVariable)?.folder
        return folder.map { RevocationFile(path: "\($0)/\(cluster).revoked") }
    }

    /// The connections to agents that are known to be revoked.
    package func revoked(among agents: [RPCClient]) -> [RPCClient] {
        let knownRevocations = ReportedRevocations(read())
        return agents.filter { $0.certificate.map(knownRevocations.reporters)?.isEmpty == false }
    }

    /// Returns an error for a revoked agent; from any other agent it fetches new revocations and returns nil.
    func revocationError(for agent: RPCClient) async -> RPCFailure? {
        guard let certificate = agent.certificate, let node = agent.peer.node else { return nil }
        let knownRevocations = ReportedRevocations(read())
        let reporters = knownRevocations.reporters(of: certificate)
        if let first = reporters.first {
            return RPCFailure(
                .forbidden,
                "the certificate of node \(node) was revoked, according to "
                    + "\(reporters.map(\.rawValue).joined(separator: " and ")) (kept in \(path)): ask another agent, "
                    + "or have an administrator give it a new one with `godwit ca issue`; if that report is false, "
                    + "ignore it with `godwit ca revocations --distrust \(first)`"
            )
        }
        if knownRevocations.needsFetch(agent.revocationsDigest, from: node) { await fetchRevocations(from: agent) }
        return nil
    }

    /// Asks an agent for the revocations and remembers them; when that fails, the next connection tries again.
    package func fetchRevocations(from agent: RPCClient) async {
        guard let node = agent.peer.node,
            let reply: WireRevocationListReply = try? await agent.call(
                .revocationList,
                WireRevocationListRequest(),
                timeout: fetchTimeout
            )
        else { return }
        let now = Double(time(nil) + 1)
        let reported = reply.revocations.compactMap { revocation -> Revocation? in
            if revocation.identity.isEmpty { return Revocation(serial: revocation.serial) }
            guard revocation.timeUnixSeconds > 0 else { return nil }
            // Clamp future times, so that a newly issued certificate is always accepted.
            return .identity(revocation.identity, issuedUntil: Timestamp(seconds: min(revocation.timeUnixSeconds, now)))
        }
        guard agent.revocationsDigest != 0 || reported.contains(where: \.mayConcernNode) else { return }
        let text = read()
        // Stop appending at half the size limit. The other half is reserved for one revocation list of maximum size,
        // and for the lines that `distrust(_:)` adds.
        guard text.count < Self.limitBytes / 2 else { return }
        // The file is only a cache, and may be read-only. Without the digest, the next connection asks again.
        try? append(ReportedRevocations(text).lines(for: reported, digest: agent.revocationsDigest, from: node))
        compact()
    }

    /// Removes redundant lines from the file, unless another process is appending to it.
    private func compact() {
        let folder = unsafe open(Self.folder(of: path), O_RDONLY | O_CLOEXEC)
        defer { if folder >= 0 { close(folder) } }
        guard flock(folder, LOCK_EX | LOCK_NB) == 0, let lines = ReportedRevocations(read()).compactedLines else {
            return
        }
        let temporaryPath = path + ".new"
        unsafe unlink(temporaryPath)
        guard (try? Self.append(lines, to: temporaryPath)) != nil else { return }
        unsafe rename(temporaryPath, path)
    }

    /// Distrusts an agent's past and future reports.
    package func distrust(_ node: NodeID) throws(RPCFailure) {
        try append([ReportedRevocations.line(distrusting: node)])
    }

    private func read() -> [UInt8] {
        let descriptor = unsafe open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { return [] }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: min(max(0, lseek(descriptor, 0, SEEK_END)), Self.limitBytes))
        let count = unsafe bytes.withUnsafeMutableBytes { unsafe pread(descriptor, $0.baseAddress, $0.count, 0) }
        return Array(bytes.prefix(max(0, count)))
    }

    private func append(_ lines: [String]) throws(RPCFailure) {
        guard !lines.isEmpty else { return }
        // A new Unix user may have neither ~/.config nor Godwit's folder in it.
        let folder = Self.folder(of: path)
        for missing in [Self.folder(of: folder), folder] { unsafe mkdir(missing, 0o700) }
        let lock = unsafe open(folder, O_RDONLY | O_CLOEXEC)
        defer { if lock >= 0 { close(lock) } }
        // Compaction holds the lock for only milliseconds.
        for _ in 0..<100 where lock >= 0 && flock(lock, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK {
            usleep(10_000)
        }
        try Self.append(lines, to: path)
    }

    private static func append(_ lines: [String], to path: String) throws(RPCFailure) {
        let descriptor = unsafe open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0o600)
        defer { if descriptor >= 0 { close(descriptor) } }
        // Begin with a newline, in case the previous write was truncated.
        let bytes = Array("\n\(lines.joined(separator: "\n"))\n".utf8)
        guard descriptor >= 0, unsafe write(descriptor, bytes, bytes.count) == bytes.count else {
            let reason = unsafe String(cString: strerror(errno))
            throw RPCFailure(.invalid, "cannot write \(path): \(reason); check the file and the space on its disk")
        }
    }

    private static func folder(of path: String) -> String {
        path.lastIndex(of: "/").map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
    }
}
