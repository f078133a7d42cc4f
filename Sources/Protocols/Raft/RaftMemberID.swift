/// Identifies one Raft log on one disk; it is random, and never reused.
///
/// A node that loses its disk forgets its votes, and with its old ID it could vote twice in one term. The ID therefore
/// belongs to the log, and such a node rejoins as a new member. Zero is not a valid ID.
package struct RaftMemberID: RawRepresentable, Hashable, Comparable, Sendable, Codable, CustomStringConvertible {
    package let rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package var description: String { String(rawValue, radix: 16) }

    /// Generates a random nonzero ID.
    package static func random(using generator: inout some RandomNumberGenerator) -> RaftMemberID {
        RaftMemberID(rawValue: .random(in: 1...UInt64.max, using: &generator))
    }
}
