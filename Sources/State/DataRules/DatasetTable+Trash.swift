package import ClusterModel
package import StateCore

// A removed version keeps its replicas while it is in the trash.
extension DatasetTable {
    /// Lets nodes delete the files of versions in the trash.
    package mutating func destroy(_ numbers: [Int], of name: DatasetID, at time: Timestamp) {
        for number in numbers {
            update(DatasetVersionID(name, number)) { $0.leaveTrash(at: time) }
        }
    }

    /// Brings versions back under their numbers, and their dataset too if that is removed.
    ///
    /// `settings` is the dataset that they were removed from. Its name may have been used again since.
    package mutating func restore(_ numbers: [Int], of settings: Dataset) throws(Refusal) {
        let name = settings.name
        guard let present = self[name] else { throw Refusal(.notFound, "There is no dataset '\(name)'.") }
        let isSuccessor = present.created != settings.created
        // The grants of a new dataset were not meant for the old one's files.
        guard !isSuccessor || present.removed != nil || present.grants.isEmpty else {
            throw Refusal(
                .conflict,
                "A new dataset has the name '\(name)', and its grants would open the restored versions to others. "
                    + "Revoke them with `godwit dataset revoke`, and restore again."
            )
        }
        update(name) { dataset in
            if isSuccessor, present.removed != nil {
                dataset = settings
                dataset.owner = present.owner
                dataset.versions = present.versions
                dataset.lastNumber = present.lastNumber
                dataset.withdrawnFiles = present.withdrawnFiles
            }
            dataset.removed = nil
            for index in numbers.compactMap(dataset.index(of:)) where dataset.versions[index].isInTrash {
                dataset.versions[index].removed = nil
                dataset.versions[index].isInTrash = false
            }
        }
    }
}

extension DatasetVersion {
    /// Turns a version in the trash into one whose files are deleted.
    mutating func leaveTrash(at time: Timestamp) {
        guard isInTrash else { return }
        isInTrash = false
        // Pruning counts from this time how long nodes have had to delete the files.
        removed = time
        holders = []
        wantedHolders = []
    }
}
