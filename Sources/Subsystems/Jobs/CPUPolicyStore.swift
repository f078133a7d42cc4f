import LinuxSystem
import QoS
import Storage

/// Saves the CPU policy's estimates in a file that, like containers, survives an agent restart but not a reboot.
///
/// If the file is missing or has another release's format, the policy learns again, which takes minutes.
package struct CPUPolicyStore: Sendable {
    /// The file's path, or nil to disable saving.
    package let path: String?

    package init(path: String?) {
        self.path = path
    }

    /// The time between two saves; the estimates take minutes to change, so a crash loses little.
    static let period = Duration.seconds(30)

    /// The maximum file size, far above what a node's jobs need.
    private static let limit = 16 << 20

    func save(_ policy: QoSController) {
        guard let path, let bytes = try? StateCoding.encode(policy), bytes.count <= Self.limit else { return }
        bestEffort("save the CPU policy's state") {
            try FileSystem.replace(path, with: String(decoding: bytes, as: UTF8.self))
        }
    }

    /// The saved policy with the current configuration; nil if the file is missing or unreadable.
    func load(with configuration: QoSConfiguration) -> QoSController? {
        guard let path, let text = try? FileSystem.readText(path, limit: Self.limit),
            var policy = try? StateCoding.decode(QoSController.self, from: Array(text.utf8))
        else { return nil }
        policy.configuration = configuration
        return policy
    }
}
