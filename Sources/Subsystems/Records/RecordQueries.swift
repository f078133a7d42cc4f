package import ClusterModel
package import Replication
package import Storage
import Transport

extension Timestamp {
    /// The start or end of a requested period; nil for 0, which means unset.
    package init?(bound seconds: Double, _ name: String) throws {
        guard seconds != 0 else { return nil }
        // A timestamp counts nanoseconds in 64 bits, and so overflows in the year 2262.
        guard seconds < 9e9 else { throw RPCFailure(.invalid, "\(name) must be a time before the year 2255") }
        self.init(seconds: max(0, seconds))
    }

    /// The period from this time to a later one.
    package func period(until end: Timestamp) throws -> Range<Timestamp> {
        guard self < end else { throw RPCFailure(.invalid, "the period is empty: since must be earlier than until") }
        return self..<end
    }
}

extension Replica {
    /// A warning if this agent's records may be incomplete, and otherwise an empty string.
    package nonisolated func warning(about series: RecordSeries) async throws -> String {
        let hasGaps = try await !recordGaps(in: series).isEmpty
        if let problem = await recordProblem { return "Recent records are missing. \(problem)" }
        return hasGaps
            ? "The node that answered lacks some older records. A voter fetches them from the other voters; ask again "
                + "in a few minutes." : ""
    }
}
