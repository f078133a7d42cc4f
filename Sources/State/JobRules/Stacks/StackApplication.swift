package import JobModel

/// An admitted stack file, which is applied as a whole or not at all.
package struct StackApplication: Sendable, Codable, Equatable {
    /// A service or step of the file.
    package struct Entry: Sendable, Codable, Equatable {
        /// What happens to an entry.
        package enum Content: Sendable, Codable, Equatable {
            /// Creates a service or adds a version to it, as ``ServiceCommand/applyService(_:replacing:)`` does.
            case service(Submission, replacing: Int)
            /// The file describes the service's target version, or its pending one.
            case unchanged(service: JobID, version: Int)
            case step(Submission)
        }

        /// The short name.
        package var name: String
        /// The short names of earlier entries that it depends on.
        package var after: [String]
        /// Those of ``after`` that only need to have started.
        @OmitEmpty package var afterStart: [String] = []
        package var content: Content

        package init(name: String, after: [String], content: Content) {
            self.name = name
            self.after = after
            self.content = content
        }
    }

    /// The ID that the stack's record gets if it is new.
    package var id: JobID
    /// The stack's name.
    package var name: String
    package var owner: UserID
    package var time: Timestamp
    /// The stack's newest version, or 0 if it does not exist; the command is stale if that has changed.
    package var replacing = 0
    /// The folder of the file.
    package var folder = ""
    package var entries: [Entry] = []
    /// The volumes to create or enlarge first.
    package var volumes: [StackVolume] = []
    /// Whether the services that are not in the file are removed.
    package var prunes = false

    package init(id: JobID, name: String, owner: UserID, time: Timestamp) {
        self.id = id
        self.name = name
        self.owner = owner
        self.time = time
    }

    /// The new versions and the steps.
    package var submissions: [Submission] {
        entries.compactMap { entry in
            switch entry.content {
            case .service(let submission, _), .step(let submission): submission
            case .unchanged: nil
            }
        }
    }
}

/// A volume that a stack's owner must have.
package struct StackVolume: Sendable, Codable, Equatable {
    /// The volume's name in the cluster.
    package var name: String
    package var quota: ByteCount
    /// The storage of a new volume; nil for the only one that is open to the owner.
    package var storage: String?
    /// Whether the storage's limit for each user does not apply.
    package var isExempt: Bool

    package init(name: String, quota: ByteCount, storage: String?, isExempt: Bool) {
        self.name = name
        self.quota = quota
        self.storage = storage
        self.isExempt = isExempt
    }
}

/// A user's change of all services of a stack; a stack is removed by cancelling its record.
package enum StackChange: Sendable, Codable, Equatable {
    /// Multiplies the numbers of instances that the services' files give.
    case scale(factor: Int)
    case restart
    /// Returns to a version whose update has finished; nil means the last such version before the target.
    case rollBack(to: Int?)
    /// Promotes the canaries of all services that have some.
    case promote
}
