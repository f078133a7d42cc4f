package import JobModel

/// The members of a stack, its versions and its update; part of the stack's own record.
///
/// The members are ordinary services and jobs, and not children of that record.
package struct StackStatus: Sendable, Codable, Equatable {
    /// A service or a step.
    package struct Part: Sendable, Codable, Equatable {
        /// How far the stack's update has got with a part.
        package enum Phase: String, Sendable, Codable {
            case waiting, running, done
            /// The parts that depend on it keep waiting. A service that recovers is done after all.
            case failed
        }

        /// The short name.
        package var name: String
        /// The service, or the step's job.
        package var job: JobID
        /// The version that the service is to run; nil for a step.
        package var version: Int?
        /// The short names of the parts that it depends on.
        package var after: [String]
        /// Those of ``after`` that only need to have started.
        @OmitEmpty package var afterStart: [String] = []
        package var phase = Phase.waiting
        /// The reason for the phase `failed`.
        package var failure: String?

        /// Whether it is a job that runs once, and not a service.
        package var isStep: Bool { version == nil }
    }

    /// The versions of all services after one `apply` or `restart`.
    package struct Version: Sendable, Codable, Equatable {
        /// The version's number, from 1.
        package var number: Int
        package var cause: ServiceStatus.Version.Cause
        package var by: UserID
        package var created: Timestamp
        /// The parts as they were when the update to this version finished; nil if it never did.
        package var parts: [Part]?
        /// Why the update to this version failed; nil if it did not.
        package var failure: String?
        /// The version that ran before this one; nil if none did.
        package var replaced: Int?
    }

    /// A change of the whole stack that is in progress.
    package struct Update: Sendable, Codable, Equatable {
        /// What has started an update; steps run only when a file is applied.
        package enum Kind: String, Sendable, Codable { case apply, restart, rollback }

        package var kind: Kind
        package var began: Timestamp
    }

    /// The stack's name.
    package var name: String
    /// The folder of the file that was applied last, which tells equally named projects apart.
    package var folder = ""
    /// The parts of the target version, each after those that it depends on.
    package var parts: [Part] = []
    /// The services that are removed when all ``parts`` are done, or are being removed.
    package var leaving: [Part] = []
    /// The retained versions, oldest first.
    package var versions: [Version] = []
    /// The version that the stack has, or is being updated to.
    package var target = 0
    /// The last version whose update has finished.
    package var stable: Int?
    package var update: Update?

    /// The number of the newest version.
    package var newest: Int { versions.last?.number ?? 0 }
    /// All services, also those that are leaving.
    package var services: [Part] { (parts + leaving).filter { !$0.isStep } }

    /// Says which part has stopped the update, and why; nil if none has.
    package var failure: String? {
        parts.first { $0.phase == .failed }.map {
            "\($0.isStep ? "Step" : "Service") '\($0.name)' has failed. \($0.failure ?? "")"
        }
    }

    /// The name of a stack's record, which no job or service can have.
    package static func recordName(of stack: String) -> String { "\(stack)@stack" }
}

/// A stack with its members, as front ends read it.
package struct StackView: Sendable, Equatable {
    /// The stack's own record, with its owner and history.
    package var record: JobRecord
    package var status: StackStatus
    /// The live services, each after those that it depends on.
    package var services: [ServiceView]

    /// Whether the stack is being removed, and will end with its last member.
    package var isRemoving: Bool { record.request != nil }
}

extension JobRecord {
    /// Set in the record of a stack.
    package var stack: StackStatus? { flow?.stack }
}
