package import JobModel

/// An access of a volume's owner to its files, from outside a job.
package struct VolumeAccess: Sendable, Codable, Equatable {
    /// What is done with the files.
    package enum Purpose: Sendable, Codable, Equatable {
        case list, get, put
        /// Copies all files to a new version of a dataset.
        case save(dataset: DatasetID, allowsWriters: Bool)
        /// Gives the volume exactly the files of a version.
        case restore(version: DatasetVersionID)
    }

    package var id: VolumeID
    /// The volume's number, which tells it from a later one of the same name.
    package var number: Int
    package var purpose: Purpose
    /// The node that reads or writes the files.
    package var node: NodeID

    package init(to volume: Volume, for purpose: Purpose, on node: NodeID) {
        id = volume.id
        number = volume.number
        self.purpose = purpose
        self.node = node
    }
}

extension DatasetTable {
    /// Gives a version the restriction of the volume that it was saved from, which only administrators can lift.
    package mutating func restrict(_ id: DatasetVersionID, toSitesOfVolume sites: [SiteID]) {
        update(id) { $0.restrictions.append(SiteRestriction(source: nil, sites: sites)) }
    }
}
