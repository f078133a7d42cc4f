/// A typed string identifier, such as the ID of a job or the name of a node.
///
/// Each kind of object has its own conforming type, so that a job ID cannot be passed where a node ID is expected.
package protocol Identifier: RawRepresentable<String>, Hashable, Comparable, Sendable, Codable, CustomStringConvertible
{
    /// Wraps the text without validating it.
    ///
    /// Input is validated where it enters the program.
    init(rawValue: String)
}

extension Identifier {
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }

    package var description: String { rawValue }

    package init(from decoder: any Decoder) throws {
        self.init(rawValue: try decoder.singleValueContainer().decode(String.self))
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(rawValue)
    }
}

/// A job's ID: twelve characters of lower-case base 32, created at submission and never reused.
package struct JobID: Identifier {
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }

    /// Generates a random ID.
    package static func random(using generator: inout some RandomNumberGenerator) -> JobID {
        let alphabet = Array("abcdefghijklmnopqrstuvwxyz234567")
        return JobID(rawValue: String((0..<12).map { _ in alphabet[Int(generator.next() & 31)] }))
    }
}

/// A machine that runs one agent; at most 63 characters of `[a-z0-9-]`, as in a DNS label (RFC 1123, section 2.1).
package struct NodeID: Identifier {
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }
}

/// The name of a site, which is a location with its own network and certificate authority; a DNS label.
package struct SiteID: Identifier {
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }
}

/// A person or program that talks to the cluster; a DNS label.
package struct UserID: Identifier {
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }
}

/// The cluster that a certificate belongs to; a DNS label.
package struct ClusterID: Identifier {
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }
}

/// The sequence number of a job's container, which increases with each start.
///
/// Two incarnations of a job never run at once.
package struct Incarnation: RawRepresentable, Hashable, Comparable, Sendable, Codable, CustomStringConvertible {
    package let rawValue: UInt32
    package init(rawValue: UInt32) { self.rawValue = rawValue }
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package var next: Incarnation { Incarnation(rawValue: rawValue + 1) }
    package var description: String { String(rawValue) }
}

/// The sequence number of a job's checkpoint, from 1; the number of a deleted checkpoint is never reused.
package struct CheckpointGeneration: RawRepresentable, Hashable, Comparable, Sendable, Codable, CustomStringConvertible
{
    package let rawValue: UInt32
    package init(rawValue: UInt32) { self.rawValue = rawValue }
    /// Stands for the beginning of the job, before any checkpoint.
    package static let beginning = CheckpointGeneration(rawValue: 0)
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package var next: CheckpointGeneration { CheckpointGeneration(rawValue: rawValue + 1) }
    package var description: String { String(rawValue) }
}

/// A Raft term (Raft, section 5.1).
///
/// A single-node cluster stays in term 1.
package struct Term: RawRepresentable, Hashable, Comparable, Sendable, Codable, CustomStringConvertible {
    package let rawValue: UInt64
    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    package var description: String { String(rawValue) }
}

/// The role of a node in the cluster.
package enum NodeRole: String, Sendable, Codable, CaseIterable {
    /// Runs containers.
    case worker
    /// Relays traffic between its site and other sites; by default it runs no containers.
    case gateway
}

/// Whether a text can name an account, queue or reservation; a site can keep its names from Slurm.
package func isSchedulingName(_ text: String) -> Bool {
    text.utf8.allSatisfy { $0 < 0x80 } && isDNSLabel(String(text.lowercased().map { ["_": "a", "@": "-"][$0] ?? $0 }))
}

/// The rule of ``isSchedulingName(_:)``, for messages.
package let schedulingNameFormat = "1 to 63 letters, digits, _, @ and -"

/// Whether a text can name a node, site, user or cluster: a DNS label of 1 to 63 characters (RFC 1123, section 2.1).
package func isDNSLabel(_ text: String) -> Bool {
    let bytes = Array(text.utf8)
    guard (1...63).contains(bytes.count), bytes.first != UInt8(ascii: "-"), bytes.last != UInt8(ascii: "-") else {
        return false
    }
    return bytes.allSatisfy {
        (UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0) || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0)
            || $0 == UInt8(ascii: "-")
    }
}

/// The account that a job's usage is charged to; a DNS label.
package struct AccountID: Identifier {
    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }
}

/// A queue that administrators have bound to nodes; a DNS label.
package struct QueueID: Identifier {
    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }
}

/// The name of a reservation, which sets capacity aside for a period of time; a DNS label.
package struct ReservationID: Identifier {
    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }
}
