package import ClusterModel

/// The versions of commands and stored state.
package enum StateVersion {
    /// The newest state format that this program supports.
    package static let newest = 12
    /// The state format of the last release, whose agents can be in one cluster with this program.
    package static let lastRelease = 11
    /// The first state format whose snapshots store equal job specifications once.
    package static let firstWithJobBatches = 12
    /// The first state format in which a single node that has registered raises the format by a command.
    package static let firstRaisedWithNode = 9
    /// The first version that supported more than one node.
    package static let oldest = 2
    /// The first state format to which a single-node cluster upgrades by itself when a command requires that format.
    package static let firstRaisedByCommands = 4
}

/// The commands of one subsystem: an enum whose cases are stored under their own names.
///
/// The names of cases and of their payloads' fields are part of the stored form; a new field of a struct is
/// `@OmitEmpty` or optional.
package protocol SubsystemCommand: Sendable, Codable, Equatable {
    /// The names of the cases, which are unique across all subsystems.
    associatedtype CodingKeys: CodingKey, CaseIterable

    /// The oldest state format in which this command is applied instead of refused.
    ///
    /// A new case, or a new field that changes the effect, returns the version that introduced it. A released value
    /// must never change, or replaying a stored log would produce a different state.
    var requiredVersion: Int { get }

    /// When the command was created; nil if it has no timestamp.
    var time: Timestamp? { get }
}
