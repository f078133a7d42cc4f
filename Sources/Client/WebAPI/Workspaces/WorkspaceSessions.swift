import ClusterModel
import Digests
import Joining
import TLS

/// The in-memory record of the browsers that are signed in to each workspace (an interactive app such as a notebook).
struct WorkspaceSessions {
    /// One browser's access to one workspace.
    struct Session: Sendable {
        let credential: Credential
        let user: String
        /// The ID of the workspace.
        let workspace: String
        /// The workspace's host, with the port unless it is the scheme's default.
        let host: String
        /// The path of the first page.
        let path: String
    }

    /// The kinds of secret that identify a session.
    enum Kind {
        /// Part of a link; it is exchanged once for a cookie.
        case ticket
        case cookie

        var lifetime: Duration { .seconds(self == .ticket ? 60 : 24 * 3600) }
    }

    /// The maximum number of entries per user.
    ///
    /// At the limit, the entry closest to expiry is dropped.
    private static let userLimit = 64

    /// Keyed by the digest of the secret, which prevents timing attacks on the lookup.
    private var entries: [String: (kind: Kind, session: Session, expiry: ContinuousClock.Instant)] = [:]

    /// Returns a new secret for the session.
    mutating func issue(_ kind: Kind, for session: Session, now: ContinuousClock.Instant = .now) throws -> String {
        entries = entries.filter { $0.value.expiry > now }
        let userEntries = entries.filter { $0.value.session.user == session.user }
        if userEntries.count >= Self.userLimit, let first = userEntries.min(by: { $0.value.expiry < $1.value.expiry }) {
            entries[first.key] = nil
        }
        let secret = try base64URL(SecureRandom.bytes(32))
        entries[try Self.digest(secret)] = (kind, session, now + kind.lifetime)
        return secret
    }

    /// Looks up the session for a secret that was presented at `host`.
    ///
    /// A ticket works only once.
    mutating func session(
        _ kind: Kind,
        _ secret: String,
        at host: String,
        now: ContinuousClock.Instant = .now
    ) -> Session? {
        guard let key = try? Self.digest(secret), let entry = entries[key], entry.kind == kind else { return nil }
        if kind == .ticket { entries[key] = nil }
        return entry.expiry > now && entry.session.host == host ? entry.session : nil
    }

    mutating func signOut(_ credential: Credential) {
        let id = credential.id
        entries = entries.filter { $0.value.session.credential.id != id }
    }

    static func digest(_ text: String) throws -> String {
        let digest = try RunningDigest()
        digest.update(Array(text.utf8))
        return digest.text()
    }
}
