package import ClusterModel

/// The versions of commands and stored state.
package enum StateVersion {
    /// The newest state format that this program supports.
    package static let newest = 12
    /// The state format that a single node starts with.
    ///
    /// Agents of release 0.4.0 and later can join that node until it uses a newer feature.
    package static let initial = 9
    /// The first version that supported more than one node.
    package static let oldest = 2
    /// The first state format to which a single-node cluster upgrades by itself when a command requires that format.
    package static let firstRaisedByCommands = 4
}

/// The commands of one subsystem: an enum whose cases are stored under their own names.
///
/// The names of cases and of their payloads' fields are part of the stored form; a new field must be optional.
package protocol SubsystemCommand: Sendable, Codable, Equatable {
    /// The names of the cases, which are unique across all subsystems.
    associatedtype CodingKeys: CodingKey, CaseIterable

    /// The oldest state format in which this command is applied instead of refused.
    ///
    /// A new case, or a new field that changes the effect, returns the version that introduced it. A released value
    /// must never change, or replaying a stored log would produce a different state.
    var requiredVersion: Int { get }

    /// The oldest state format in which all agents decode this command completely and apply it identically.
    ///
    /// It is at least ``requiredVersion``. It is checked only before a command enters the log, so it can correct a
    /// released ``requiredVersion`` that is too low.
    var safeVersion: Int { get }

    /// When the command was created; nil if it has no timestamp.
    var time: Timestamp? { get }
}

extension SubsystemCommand {
    /// Defaults to the required version.
    package var safeVersion: Int { requiredVersion }
}
