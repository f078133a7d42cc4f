import LinuxSystem
import QoS
import Storage

/// Where an agent leaves what its policy has learned of the jobs to the next one: a file in memory, as the containers
/// are that go on.
///
/// Without it, or when a newer release has another form of it, the policy learns anew, which takes minutes.
package struct PolicyMemory: Sendable {
    /// nil keeps nothing.
    package let path: String?

    package init(path: String?) {
        self.path = path
    }

    /// What a crash may cost of what was learned; that takes minutes to change.
    static let period = Duration.seconds(30)

    /// Far more than a node has jobs for.
    private static let limit = 16 << 20

    /// Replaces what is kept.
    func save(_ policy: QoSController) {
        guard let path, let bytes = try? StateCoding.encode(policy), bytes.count <= Self.limit else { return }
        bestEffort("save the CPU policy's state") { try FileSystem.replace(path, with: String(decoding: bytes, as: UTF8.self)) }
    }

    /// What was kept, with the configuration of now; nil when nothing was, or it cannot be read.
    func load(with configuration: QoSConfiguration) -> QoSController? {
        guard let path, let text = try? FileSystem.readText(path, limit: Self.limit),
            var policy = try? StateCoding.decode(QoSController.self, from: Array(text.utf8))
        else { return nil }
        policy.configuration = configuration
        return policy
    }
}
