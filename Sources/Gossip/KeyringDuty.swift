import Capabilities
import ClusterModel
import ClusterState
import Logging
import TLS
import Transport

/// Makes the first keyring of the gossip, and takes a rotation one step further.
///
/// A new key is known to all before it is used, and used by all before the older ones go. What is to be done next can
/// be seen from the keyring, so a new leader goes on where the old one stopped. A node that is shut out is kept from
/// gossip by a key that it is not told.
struct KeyringDuty: LeaderDuty {
    let name = "keyring"
    /// Between two steps of a rotation: every agent has the keyring by then, or is out of touch and gets it before it
    /// takes part again.
    private let keyringPause: Duration = .seconds(10)

    func steps(_ view: LeaderView) throws -> [LeaderStep] {
        guard !view.state.nodes.isEmpty, let keyring = try next(view) else { return [] }
        let version = (view.state.keyring?.version ?? 0) + 1
        let stored = StoredKeyring(version: version, secret: SecretBytes(keyring.encoded()), time: view.now)
        let metadata: Logger.Metadata = ["version": "\(version)", "keys": "\(keyring.keyNumbers.count)"]
        return [.propose(.trust(.setKeyring(stored)), notice: "keyring.changed", metadata: metadata)]
    }

    private func next(_ view: LeaderView) throws -> GossipKeyring? {
        guard let stored = view.state.keyring else {
            return GossipKeyring(key: try view.secret(GossipKeyring.keyByteCount))
        }
        var keyring = try GossipKeyring.decode(stored.secret.bytes.span)
        if keyring.keyNumbers.count == 1, Self.isKnownOutside(stored, view.state.revocations, pause: keyringPause) {
            try keyring.addNext(view.secret(GossipKeyring.keyByteCount))
            return keyring
        }
        guard keyring.keyNumbers.count > 1, view.now - stored.time >= keyringPause else { return nil }
        let newest = keyring.keyNumbers.max() ?? keyring.sendingNumber
        if keyring.sendingNumber != newest {
            try keyring.use(newest)
        } else {
            for number in keyring.keyNumbers where number != newest { try keyring.remove(number) }
        }
        return keyring
    }

    /// Whether a node that is shut out has the only key: then it still takes part in gossip until there is another.
    ///
    /// The last step of a rotation comes two pauses after its key was made, at least, so who was shut out before that
    /// never had the key.
    static func isKnownOutside(
        _ stored: StoredKeyring,
        _ revocations: [ClusterState::Revocation],
        pause: Duration
    ) -> Bool {
        revocations.contains { revocation in
            guard revocation.time > stored.time - pause * 2, case .identity(let uri) = revocation.subject else {
                return false
            }
            return PeerIdentity.node(inURI: uri) != nil
        }
    }
}
