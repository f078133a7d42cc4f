package import JobModel
package import StateCore

/// Metadata that a node stores beside the files of a dataset version.
///
/// If the cluster state is restored from a backup that lacks the version, its record can be rebuilt from this note.
package struct DatasetSidecar: Sendable, Codable, Equatable {
    /// The dataset, without its versions and grants.
    package var dataset: Dataset
    /// The version, without its holders and readers.
    package var version: DatasetVersion
    /// The manifest digests of the version's inputs, in order.
    ///
    /// They are needed because a restored state reuses version numbers.
    var inputManifests: [String] = []

    package init(_ version: DatasetVersion, of dataset: Dataset, in table: DatasetTable) {
        self.dataset = dataset.withoutContent
        self.version = version
        self.version.holders = []
        self.version.wantedHolders = []
        self.version.copySites = nil
        self.version.readers = []
        self.version.isInTrash = false
        inputManifests = version.inputs.map { table[$0]?.content.manifest ?? "" }
    }

    /// Creates a note for files that were found without a note.
    ///
    /// Their original site restrictions are unknown, so they are restricted to `sites`.
    package init(_ content: DatasetContent, of dataset: Dataset, created: Timestamp, sites: [SiteID]?) {
        self.dataset = dataset.withoutContent
        let id = DatasetVersionID(dataset.name, dataset.lastNumber + 1)
        version = DatasetVersion(id: id, content: content, creator: dataset.owner, created: created)
        version.restrictions = sites.map { [SiteRestriction(source: nil, sites: $0)] } ?? []
    }

    /// The note of a new version with the same files, lineage and restrictions, since a removed one stays removed.
    package func recreated(at time: Timestamp) -> DatasetSidecar {
        var note = self
        note.version = DatasetVersion(id: version.id, content: version.content, creator: version.creator, created: time)
        note.version.job = version.job
        note.version.inputs = version.inputs
        note.version.restrictions = version.restrictions
        note.version.withdrawal = version.withdrawal
        note.version.image = version.image
        return note
    }
}

extension Dataset {
    /// The dataset without its versions and grants.
    package var withoutContent: Dataset {
        Dataset(name: name, owner: owner, created: created, sites: sites, replicas: replicas)
    }

    /// Whether the dataset has a record of the noted version, even a withdrawn or removed one.
    package func hasVersionRecord(_ note: DatasetSidecar) -> Bool {
        versions.contains { $0.created == note.version.created && $0.content == note.version.content }
    }

    /// The dataset as if it were not removed; its grants still give readers access to their jobs' logs.
    package var beforeRemoval: Dataset {
        var dataset = self
        dataset.removed = nil
        return dataset
    }
}

extension DatasetTable {
    /// Whether a dataset is restricted to sites that include one of these.
    package func restrictsData(at sites: [SiteID]) -> Bool {
        all.contains { $0.sites?.contains(where: sites.contains) == true }
    }

    /// Recreates a version from its note, and also its dataset if that is missing.
    ///
    /// The version keeps its old number unless that number is now taken.
    package mutating func adopt(_ note: DatasetSidecar, holders: [NodeID]) throws(Refusal) -> DatasetVersion {
        let name = note.dataset.name
        let noted = note.version
        guard JobFiles.isDigest(noted.content.manifest), noted.content.fileCount >= 0, noted.content.size >= .zero,
            (1..<Int(Int32.max)).contains(noted.id.number), isDNSLabel(note.dataset.owner.rawValue), !holders.isEmpty
        else { throw Refusal(.invalid, "The note beside the files of '\(name)' is damaged, or its owner is invalid.") }
        guard self[name]?.hasVersionRecord(note) != true else {
            throw Refusal(.conflict, "\(noted.id) is in the catalog.")
        }
        if self[name] == nil || self[name]?.removed != nil { try create(note.dataset.withoutContent) }
        guard let dataset = self[name], dataset.owner == note.dataset.owner || dataset.created == note.dataset.created
        else {
            throw Refusal(.conflict, "The name '\(name)' now belongs to another user. Copy the files by hand.")
        }
        let number = dataset.version(noted.id.number) == nil ? noted.id.number : dataset.lastNumber + 1
        let id = DatasetVersionID(name, number)
        var version = DatasetVersion(id: id, content: noted.content, creator: noted.creator, created: noted.created)
        version.job = noted.job
        // A scan is left out, because it names its advisories by a version number that may have been used again.
        version.image = noted.image.map { ImageFacts(digest: $0.digest, build: $0.build) }
        version.inputs = Set(inputs(of: note)).subtracting([id]).sorted()
        version.restrictions = noted.restrictions
        version.holders = Set(holders).sorted()
        guard noted.withdrawal == nil, version.inputs.allSatisfy({ self[$0]?.withdrawal == nil }) else {
            throw Refusal(.conflict, "\(noted.id) is derived from withdrawn data, so it can only be deleted.")
        }
        try freeVersionSlot(of: dataset.owner)
        update(name) { dataset in
            dataset.versions.insert(version, at: dataset.versions.firstSortedIndex { $0.id.number > number })
            dataset.lastNumber = max(dataset.lastNumber, number)
        }
        return version
    }

    /// Finds a note's inputs by their manifest digests.
    ///
    /// An input that is not adopted yet keeps its noted number.
    private func inputs(of note: DatasetSidecar) -> [DatasetVersionID] {
        zip(note.version.inputs, note.inputManifests).map { id, manifest in
            if self[id]?.content.manifest == manifest { return id }
            return self[id.name]?.versions.last { $0.content.manifest == manifest }?.id ?? id
        }
    }
}
