import Glibc
import Synchronization

/// An agent's client and server TLS contexts, which are reloaded when its identity file changes.
///
/// An administrator renews a certificate by replacing the file, and the agent polls with `reloadIfChanged`. If the file
/// is invalid, the agent keeps its current identity and reports a problem.
package final class ReloadableTLSContext: Sendable {
    /// The identity file.
    package let path: String
    /// Consulted by every client and server handshake.
    package let revocations: RevocationList
    /// The context for incoming connections.
    package let server: TLSContext
    /// The context for outgoing connections.
    package let client: TLSContext

    private struct State {
        var bundle: IdentityBundle
        var summary: CertificateSummary
        /// CAs besides those in the file.
        var authorities: [Certificate]
        var stamp: FileStamp?
        var problem: String?
    }
    private let state: Mutex<State>

    /// Reads the file.
    ///
    /// `authorities`, the CAs from the replicated state, are trusted in addition to those in the file.
    ///
    /// - Throws: `TLSError`.
    package init(
        path: String,
        trusting authorities: [Certificate] = [],
        revocations: RevocationList = RevocationList()
    ) throws {
        // Record the file's metadata before reading it, so that a change in between triggers a reload.
        let stamp = FileStamp(path)
        let bundle = try IdentityBundle.load(path)
        self.path = path
        self.revocations = revocations
        server = try TLSContext(.server, bundle, trusting: authorities, revocations: revocations)
        client = try TLSContext(.client, bundle, trusting: authorities, revocations: revocations)
        state = Mutex(
            State(
                bundle: bundle,
                summary: try bundle.certificate.summary,
                authorities: authorities,
                stamp: stamp,
                problem: nil
            )
        )
    }

    /// This agent's identity.
    package var identity: PeerIdentity { server.identity }
    /// The certificate that new connections present.
    package var certificate: CertificateSummary { state.withLock(\.summary) }
    /// Why the changed identity file was rejected, with the remedy; nil if the file is in use.
    package var problem: String? { state.withLock(\.problem) }

    /// Reloads the file if it has changed; otherwise costs one `stat(2)`.
    ///
    /// - Returns: whether the certificate or the trusted CAs changed.
    /// - Throws: `TLSError` once for each invalid version of the file; `problem` reports it until it is fixed.
    @discardableResult
    package func reloadIfChanged() throws -> Bool {
        try state.withLock { state in
            let stamp = FileStamp(path)
            guard stamp != state.stamp else { return false }
            state.stamp = stamp
            do {
                let bundle = try IdentityBundle.load(path)
                let isSame =
                    bundle.certificate.fingerprint == state.bundle.certificate.fingerprint
                    && bundle.authorities.map(\.fingerprint) == state.bundle.authorities.map(\.fingerprint)
                let summary = try bundle.certificate.summary
                if !isSame { try use(bundle, state.authorities) }
                state.bundle = bundle
                state.summary = summary
                state.problem = nil
                return !isSame
            } catch let error as TLSError {
                state.problem = "The changed identity file is not used: \(error.message)."
                throw error
            }
        }
    }

    /// The identity and key that new connections use.
    package var bundle: IdentityBundle { state.withLock(\.bundle) }

    /// CAs that are trusted besides those in the file.
    package var additionalAuthorities: [Certificate] { state.withLock(\.authorities) }

    /// The fingerprints, without colons, of all currently trusted CAs.
    package var trustedFingerprints: Set<String> {
        state.withLock { Set(($0.bundle.authorities + $0.authorities).map(\.fingerprintDigits)) }
    }

    /// Writes a renewed identity to the file and uses it for new connections, leaving open ones unchanged.
    ///
    /// The old identity stays in use until the new file is completely written and read back.
    ///
    /// - Throws: `TLSError`.
    package func replace(with bundle: IdentityBundle) throws {
        // Check that the PEM text parses before writing it, or the next start could fail.
        let copy = try IdentityBundle(pem: Array(bundle.pem.utf8), source: "the renewed identity")
        guard copy.identity == identity, copy.ownAuthority != nil else {
            throw TLSError(.argument, "the renewed identity is not complete: its own CA is missing")
        }
        try copy.replace(path)
        try reloadIfChanged()
    }

    /// Sets the CAs that are trusted in addition to those in the file, replacing any set earlier.
    ///
    /// - Throws: `TLSError`; nothing has changed then.
    package func trust(_ authorities: [Certificate]) throws {
        try state.withLock { state in
            let isSame = authorities.map(\.fingerprint) == state.authorities.map(\.fingerprint)
            guard !isSame else { return }
            try use(state.bundle, authorities)
            state.authorities = authorities
        }
    }

    /// Updates the client context before the server context, so that the agent can call every peer that it accepts.
    private func use(_ bundle: IdentityBundle, _ authorities: [Certificate]) throws {
        try client.use(bundle, trusting: authorities)
        try server.use(bundle, trusting: authorities)
    }
}

/// The file metadata used to detect that a file was written or replaced.
private struct FileStamp: Equatable {
    var device: UInt
    var inode: UInt
    var size: Int
    var modified: [Int]
    var changed: [Int]

    /// Nil when there is no such file.
    init?(_ path: String) {
        var status = stat()
        guard unsafe stat(path, &status) == 0 else { return nil }
        device = UInt(status.st_dev)
        inode = UInt(status.st_ino)
        size = Int(status.st_size)
        modified = [status.st_mtim.tv_sec, status.st_mtim.tv_nsec]
        changed = [status.st_ctim.tv_sec, status.st_ctim.tv_nsec]
    }
}
