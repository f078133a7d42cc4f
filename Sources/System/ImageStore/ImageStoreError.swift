package import Checkpointing
internal import ClusterModel
internal import Glibc
package import LinuxSystem

/// A failure of the image store, with a message that names the cause and the remedy.
package struct ImageStoreError: Error, Sendable, CustomStringConvertible {
    /// The kind of failure, which determines how the agent reacts.
    package enum Code: Sendable, Equatable {
        /// There is no such checkpoint.
        case notFound
        /// The generation already exists, and is never overwritten.
        case alreadyExists
        /// The stored bytes are not those that were written, or belong to another checkpoint.
        case damaged
        /// A later release wrote the checkpoint.
        case futureVersion
        /// The disk or tmpfs is full.
        case noSpace
        /// The source images or the target folder are invalid.
        case unsuitable
        /// Another operation works on the same checkpoint, or another agent on the same folder.
        case busy
        case cancelled
        /// Another system call failed; see `cause`.
        case system
    }

    package var code: Code
    /// A human-readable message of one or two sentences.
    package var message: String
    package var cause: SystemError?

    package init(_ code: Code, _ message: String, cause: SystemError? = nil) {
        self.code = code
        self.message = message
        self.cause = cause
    }

    package var description: String { cause.map { "\(message) \($0)" } ?? message }

    /// Classifies the error for a restore: a damaged checkpoint, or a temporary blocker.
    package var restoreProblem: RestoreProblem {
        switch code {
        case .damaged, .notFound: .damaged(reason: description)
        // A future version is not damage, because a newer agent can read it.
        case .futureVersion, .alreadyExists, .noSpace, .unsuitable, .busy, .cancelled, .system:
            .unavailable(reason: description)
        }
    }
}

extension ImageStoreError {
    /// Builds the error for a damaged checkpoint; callers put the checkpoint's name before the message.
    static func damaged(_ location: CheckpointLocation, _ what: String) -> ImageStoreError {
        ImageStoreError(
            .damaged,
            "\(what.last == "." ? String(what.dropLast()) : what). Check the disk that holds \(location.path)."
        )
    }

    /// Converts an error from decoding a checkpoint's index or header.
    static func undecodable(_ location: CheckpointLocation, _ error: ImageIndexError) -> ImageStoreError {
        guard case .futureVersion = error else { return damaged(location, "\(error)") }
        return ImageStoreError(
            .futureVersion,
            "Checkpoint \(location.generation) of job \(location.job) cannot be read: \(error)."
        )
    }

    static func system(_ error: SystemError, doing what: String) -> ImageStoreError {
        if error.code == ENOSPC || error.code == EDQUOT {
            return ImageStoreError(.noSpace, "\(what): there is no space left.", cause: error)
        }
        return ImageStoreError(.system, "\(what).", cause: error)
    }
}

/// The identity and paths of a stored checkpoint.
struct CheckpointLocation: Sendable, Hashable {
    var job: JobID
    var generation: CheckpointGeneration
    var path: String
    var dataPath: String { "\(path)/data" }
    /// The hard link to an earlier generation's data file.
    func dataPath(of source: CheckpointGeneration) -> String { "\(path)/data.\(source)" }
    var indexPath: String { "\(path)/index" }
    var damagePath: String { "\(path)/damaged" }
    var partialPath: String { "\(path).partial" }
    /// The same generation while it is being written.
    var partial: CheckpointLocation {
        var location = self
        location.path = partialPath
        return location
    }
    var removedPath: String { "\(path).removed" }
}
