import SubsystemCore
import ClusterModel
import ClusterState
import Logging
import TLS
import Transport

/// Creates the first gossip keyring, and advances key rotations.
///
/// A rotation has three steps: distribute the new key to all agents, start encrypting with it, and remove the older
/// keys. The keyring itself shows the next step, so a new leader continues a rotation. A revoked node is excluded by
/// rotating to a key that it never gets.
struct KeyringController: LeaderController {
    let name = "keyring"
    /// The delay between two steps of a rotation.
    ///
    /// By then every agent has the keyring, or is disconnected and will get it before it gossips again.
    private let stepDelay: Duration = .seconds(10)
    /// How long a revoked node may still receive log entries, which could contain a new key.
    private let revocationDelay: Duration = .seconds(3)

    func steps(_ view: LeaderView) throws -> [LeaderStep] {
        // Without a keyring no gossip runs, and a single node needs no gossip.
        guard view.state.members.count > 1 || view.state.keyring != nil,
            let keyring = try next(view.state.keyring, view.state.revocations, now: view.now, secret: view.randomBytes)
        else { return [] }
        let version = (view.state.keyring?.version ?? 0) + 1
        let storedKeyring = StoredKeyring(version: version, secret: SecretBytes(keyring.encoded()), time: view.now)
        let metadata: Logger.Metadata = ["version": "\(version)", "keys": "\(keyring.keyNumbers.count)"]
        return [.propose(.trust(.setKeyring(storedKeyring)), notice: "keyring.changed", metadata: metadata)]
    }

    /// The keyring after the next step; nil when none is due.
    func next(
        _ storedKeyring: StoredKeyring?,
        _ revocations: [ClusterState::Revocation],
        now: Timestamp,
        secret: (Int) throws -> [UInt8]
    ) throws -> GossipKeyring? {
        guard let storedKeyring else { return GossipKeyring(key: try secret(GossipKeyring.keyByteCount)) }
        var keyring = try GossipKeyring.decode(storedKeyring.secret.bytes.span)
        let isRotating = keyring.keyNumbers.count > 1
        if isRotating, now - storedKeyring.time < stepDelay { return nil }
        // A node that was revoked since the last step knows every key, including the new key, so the rotation restarts.
        let isCompromised = revocations.contains { revocation in
            let revocationEffective = revocation.time + revocationDelay
            return storedKeyring.time < revocationEffective && revocationEffective <= now
                && Self.mayConcernNode(revocation.subject)
        }
        if isCompromised {
            let keptNumbers = [keyring.sendingNumber, try keyring.addNext(secret(GossipKeyring.keyByteCount))]
            for number in keyring.keyNumbers where !keptNumbers.contains(number) { try keyring.remove(number) }
            return keyring
        }
        guard isRotating else { return nil }
        let newestKeyNumber = keyring.keyNumbers.max() ?? keyring.sendingNumber
        if keyring.sendingNumber != newestKeyNumber {
            try keyring.use(newestKeyNumber)
        } else {
            for number in keyring.keyNumbers where number != newestKeyNumber { try keyring.remove(number) }
        }
        return keyring
    }

    /// Whether a revocation may concern a node.
    ///
    /// A revocation by serial number counts, because the certificate may belong to a user, a node or an intermediate
    /// CA.
    private static func mayConcernNode(_ subject: ClusterState::Revocation.Subject) -> Bool {
        guard case .identity(let uri) = subject else { return true }
        return PeerIdentity.node(inURI: uri) != nil || subject.authority != nil
    }
}
