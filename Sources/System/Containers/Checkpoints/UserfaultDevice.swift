package import JobModel
internal import Glibc
internal import LinuxSystem

/// Gives CRIU `/dev/userfaultfd`, without which it cannot use post-copy in a user namespace.
///
/// CRIU uses the device through the preloaded library `agents/packaging/userfaultfd.c`. The job never gets the device.
package enum UserfaultDevice {
    private static let path = "/dev/userfaultfd"

    /// The prefix for runc's command line that opens the device as file descriptor 5.
    ///
    /// runc passes that descriptor on to CRIU, and uses descriptors 3 and 4 itself.
    static let commandPrefix = [
        BundledPrograms.shell, "-c", "export GODWIT_USERFAULTFD=5; exec \"$@\" 5<\(path)", "sh",
    ]

    /// The prefix for the page daemon's command line, with which the same library keeps it from busy-waiting.
    static let pageDaemonPrefix = [BundledPrograms.shell, "-c", "export GODWIT_USERFAULTFD=-1; exec \"$@\"", "sh"]

    /// Why the CRIU at this path cannot use the device; nil if it can.
    static func blocker(criu: String, device: String = path) -> String? {
        guard FileSystem.exists(FileSystem.parent(of: criu) + "/../userfaultfd.so") else {
            return "this node's CRIU has no userfaultfd in a user namespace"
        }
        do throws(SystemError) {
            _ = try OwnedDescriptor(opening: device, O_RDONLY)
            return nil
        } catch {
            return "this node cannot open \(device): \(error.reason)"
        }
    }

    /// Reports whether the CRIU at this path can use the device.
    package static func prerequisiteReport(criu: String) -> PrerequisiteReport {
        let name = "criu.userfaultfd"
        guard let blocker = blocker(criu: criu) else { return .present(name, path) }
        return .absent(
            name,
            blocker,
            cost: "A job with a user namespace resumes only after all of its memory has arrived.",
            remedy: "Use Linux 6.1 or newer, and the CRIU of Godwit's Debian package or of `install-criu --force`."
        )
    }
}
