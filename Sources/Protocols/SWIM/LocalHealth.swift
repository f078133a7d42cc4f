/// Lifeguard's local health multiplier (Lifeguard, section IV-A).
///
/// A slow node processes replies late, and would declare healthy members dead. Signs of its own slowness raise the
/// score, which makes it probe less often and wait longer.
package struct LocalHealth: Sendable, Equatable {
    /// From 0, healthy, to `limit`.
    package private(set) var score = 0
    /// The maximum score, called S in the Lifeguard paper.
    package let limit: Int

    package init(limit: Int) { self.limit = limit }

    /// The factor for intervals and timeouts: score + 1.
    package var multiplier: Int { score + 1 }

    /// An event that changes the score.
    package enum Evidence: Sendable, Equatable {
        /// A probe was answered in time: -1.
        case probeSucceeded
        /// A probe failed.
        ///
        /// Helpers are the members asked to probe indirectly. The score rises by 1 for each helper that sent no nack in
        /// time, or by 1 if no helper was asked.
        case probeFailed(helpers: Int, nacks: Int)
        /// Another member suspected this node, which had to refute the suspicion: +1.
        case refutedSuspicion
        /// The process was stalled: +1.
        case stalled
    }

    /// Updates the score.
    package mutating func record(_ evidence: Evidence) {
        let change =
            switch evidence {
            case .probeSucceeded: -1
            case .probeFailed(let helpers, let nacks): helpers == 0 ? 1 : max(0, helpers - nacks)
            case .refutedSuspicion, .stalled: 1
            }
        score = min(limit, max(0, score + change))
    }
}
