import ClusterModel
package import StateCore

/// The fingerprints of a dataset's withdrawn files, kept so that an update cannot bring them back unnoticed.
package struct WithdrawnFiles: Sendable, Codable, Equatable {
    /// The maximum number of fingerprints per withdrawal, owner and cluster.
    ///
    /// The limit per withdrawal exists because all fingerprints of a withdrawal must fit in one message.
    package static let limits = (withdrawal: 40_000, owner: 200_000, cluster: 1_000_000)

    /// The first 64 bits of the SHA-256 of each file's content.
    package internal(set) var fingerprints: [UInt64] = []
    /// Whether some fingerprints were dropped because of a limit.
    package internal(set) var isIncomplete = false
}

/// The result of a search for files that are to be withdrawn.
package struct WithdrawalSearch: Sendable, Codable, Equatable {
    /// The dataset's newest version number (``Dataset/lastNumber``) when the search began.
    let lastNumber: Int
    let fingerprints: [UInt64]

    package init(lastNumber: Int, fingerprints: [UInt64]) {
        self.lastNumber = lastNumber
        self.fingerprints = fingerprints
    }
}

extension DatasetTable {
    /// Stores the fingerprints that a search found, or refuses if a version was added during the search.
    ///
    /// Fingerprints beyond a limit are dropped instead of refused, because a withdrawal must always be possible.
    package mutating func storeFingerprints(_ search: WithdrawalSearch, in dataset: Dataset) throws(Refusal) {
        guard search.lastNumber == dataset.lastNumber else {
            throw Refusal(.conflict, "Dataset '\(dataset.name)' got a version during the search. Repeat the command.")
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
