package import ClusterModel
internal import Digests
internal import LinuxSystem
internal import Synchronization

/// The DNS domain of each user on this node.
///
/// The name server gives all containers the same answers, so a user's names are kept private by an unguessable domain.
package final class UserDomains: Sendable {
    private let keyFile: String
    private let cache = Mutex<[UserID: String]>([:])
    /// Keeps two instances from both creating the key.
    private static let keyCreationLock = Mutex(())

    /// Stores the secret key in `runtimeFolder`, which lasts as long as the containers.
    ///
    /// The key is generated on first use.
    package init(runtimeFolder: String) { keyFile = runtimeFolder + "/name-key" }

    /// Returns a user's domain, such as `9f86d081884c7d659a2f.godwit`.
    package func domain(of user: UserID) throws -> String {
        if let domain = cache.withLock({ $0[user] }) { return domain }
        let key = try Self.keyCreationLock.withLock { _ in
            if !FileSystem.exists(keyFile) {
                try FileSystem.replace(keyFile, with: (0..<4).map { _ in "\(UInt64.random(in: 0 ... .max))" }.joined())
            }
            return try FileSystem.readLine(keyFile)
        }
        let domain = try RunningDigest.of(text: "\(user) \(key)").prefix(20) + ".godwit"
        cache.withLock { $0[user] = String(domain) }
        return String(domain)
    }
}
