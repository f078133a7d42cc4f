import ClusterModel
package import StateCore

/// What a data set remembers of its withdrawn files, so that an update cannot bring them back unnoticed.
package struct WithdrawnFiles: Sendable, Codable, Equatable {
    /// The most fingerprints of one withdrawal, which must fit a message; of one owner; and of the cluster.
    package static let limits = (withdrawal: 40_000, owner: 200_000, cluster: 1_000_000)

    /// The first 64 bits of the SHA-256 of each file's content.
    package internal(set) var fingerprints: [UInt64] = []
    /// Whether a limit has left some out.
    package internal(set) var isIncomplete = false
}

/// The result of a search for files that are to be withdrawn.
package struct WithdrawalSearch: Sendable, Codable, Equatable {
    /// The data set's ``Dataset/lastNumber`` when the search began.
    let lastNumber: Int
    let fingerprints: [UInt64]

    package init(lastNumber: Int, fingerprints: [UInt64]) {
        self.lastNumber = lastNumber
        self.fingerprints = fingerprints
    }
}

extension DatasetTable {
    /// Remembers the files of a search, and refuses one that has missed a version.
    ///
    /// A limit never refuses it, since a withdrawal must always be possible.
    package mutating func remember(_ search: WithdrawalSearch, in dataset: Dataset) throws(Refusal) {
        guard search.lastNumber == dataset.lastNumber else {
            throw Refusal(.conflict, "Data set '\(dataset.name)' got a version during the search. Repeat the command.")
        }
        var remaining = WithdrawnFiles.limits
        for other in all {
            let count = other.withdrawnFiles?.fingerprints.count ?? 0
            remaining.cluster -= count
            if other.owner == dataset.owner { remaining.owner -= count }
        }
        let kept = search.fingerprints.prefix(max(0, min(remaining.withdrawal, remaining.owner, remaining.cluster)))
        var files = dataset.withdrawnFiles ?? WithdrawnFiles()
        files.fingerprints += kept
        if kept.count < search.fingerprints.count { files.isIncomplete = true }
        update(dataset.name) { $0.withdrawnFiles = files }
    }
}
