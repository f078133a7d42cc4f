package import Checkpointing
internal import LinuxSystem

/// A failed operation on a container or image, with a message for the job's owner.
package struct ContainerError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The category of the failure, from which callers decide whether to retry.
    package enum Code: String, Sendable, Codable {
        /// The image, or the file or folder that was named as one, does not exist or cannot be reached.
        case imageMissing
        /// The source is not an image, is damaged, or is for another architecture.
        case imageInvalid
        /// No space left where images, containers or checkpoints are kept.
        case diskFull
        /// The node has reached a limit of the kernel, such as that of namespaces.
        case kernelLimit
        /// The program that the container is to run is not in the image, or cannot be executed.
        case programInvalid
        /// The user, working directory, a mount or the environment is invalid for this image or node.
        case settingInvalid
        /// Access to a path on the node is denied; a change of permissions can allow it.
        case pathRefused
        /// A requested device is not available on this node.
        case deviceMissing
        /// runc, umoci, skopeo, tar or criu is missing on this node.
        case toolMissing
        /// runc failed for another reason.
        case runtimeFailed
        /// There is no such container, or it has ended.
        case containerMissing
        /// There is such a container already.
        case containerExists
        /// The container does something that CRIU cannot checkpoint.
        case checkpointObstructed
        /// CRIU failed during the dump; the container keeps running.
        case checkpointFailed
        /// The container could not be restored from its images.
        case restoreFailed
        /// A condition outside the checkpoint prevents the restore, and may be temporary.
        case restoreObstructed
        /// The node's lease has expired, so it may not run containers.
        case fenced
        /// The operation exceeded its timeout.
        case timedOut
    }

    package var code: Code
    /// What happened, in a sentence.
    package var reason: String
    /// What to do about it, in a sentence.
    package var remedy: String
    /// An excerpt of the log of runc or CRIU, or the path of its copy.
    package var details: String?

    package init(_ code: Code, _ reason: String, remedy: String, details: String? = nil) {
        self.code = code
        self.reason = reason
        self.remedy = remedy
        self.details = details
    }

    package var description: String {
        guard !remedy.isEmpty else { return reason }
        // A message quoted from another program may lack a full stop.
        return reason + (reason.last.map { ".?!:;".contains($0) } ?? true ? " " : ". ") + remedy
    }

    /// Whether the same attempt on the same node can only fail again.
    package var isPermanent: Bool {
        switch code {
        case .imageInvalid, .programInvalid, .settingInvalid: true
        default: false
        }
    }

    /// Classifies the error for a restore: a bad checkpoint, or a temporary blocker.
    package var restoreProblem: RestoreProblem {
        code == .restoreFailed ? .refused(reason: description) : .unavailable(reason: description)
    }

    /// Wraps a failed system call; a full disk gets the code `diskFull`.
    init(_ error: SystemError, while activity: String) {
        let isFull = error.symbol == "ENOSPC" || error.symbol == "EDQUOT"
        self.init(
            isFull ? .diskFull : .runtimeFailed,
            "While \(activity): \(error)",
            remedy: isFull ? "Then start the job again." : ""
        )
    }
}

/// Runs `body`, and wraps a failed system call in an error that names `activity`.
func withErrorContext<Result: ~Copyable>(
    _ activity: @autoclosure () -> String,
    _ body: () throws(SystemError) -> Result
) throws(ContainerError)
    -> Result
{
    do throws(SystemError) { return try body() } catch { throw ContainerError(error, while: activity()) }
}
