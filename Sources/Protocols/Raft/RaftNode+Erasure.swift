package import ClusterModel

/// The last entry of a log, by which elections compare logs (Raft, section 5.4.1).
package struct LogEnd: Sendable, Comparable {
    package var term: Term
    package var index: LogIndex

    package init(term: Term = .zero, index: LogIndex = 0) {
        self.term = term
        self.index = index
    }

    package static func < (left: Self, right: Self) -> Bool { (left.term, left.index) < (right.term, right.index) }
}

/// Erasing the log of a removed member that keeps its ID.
///
/// A candidate with an outdated membership may still count that member's vote, and with an empty log the member would
/// vote for anybody. So it remembers its term, its vote and the end of the erased log.
extension RaftNode {
    /// What must be stored, in the transaction that erases the log, for the member to start again without it.
    package var remainsOfErasure: (hardState: HardState, end: LogEnd) {
        (HardState(term: term, vote: hardState.vote, commit: 0), max(logEnd, erasedLogEnd))
    }

    var logEnd: LogEnd { LogEnd(term: log.lastTerm, index: log.lastIndex) }
}
