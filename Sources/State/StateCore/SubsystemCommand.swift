package import ClusterModel

/// The versions of commands and stored state.
package enum StateVersion {
    /// The newest that this program knows.
    package static let newest = 11
    /// What a single node starts with, so that agents from 0.4.0 on can join it until it uses something newer.
    package static let initial = 9
    /// The first version that supported more than one node.
    package static let oldest = 2
    /// From this version on, a command raises the version of a single node to the one that it requires.
    package static let firstRaisedByCommands = 4
}

/// The commands of one subsystem: an enum whose cases are stored under their own names.
///
/// The names of cases and of their payloads' fields are part of the stored form; a new field must be optional.
package protocol SubsystemCommand: Sendable, Codable, Equatable {
    /// The names of the cases, which are unique across all subsystems.
    associatedtype CodingKeys: CodingKey, CaseIterable

    /// The version of the state below which this is refused when it is applied.
    ///
    /// A new case, or a new field that changes the effect, returns the version that introduced it. A released value
    /// must never change, or stored logs would give another state.
    var requiredVersion: Int { get }

    /// The version from which every program reads all of this and applies it alike; at least ``requiredVersion``.
    ///
    /// It only keeps commands out of the log, so it can make up for a ``requiredVersion`` that is too low.
    var safeVersion: Int { get }

    /// When the command was created; nil if it has no timestamp.
    var time: Timestamp? { get }
}

extension SubsystemCommand {
    /// Defaults to the required version.
    package var safeVersion: Int { requiredVersion }
}
