package import JobModel

extension DatasetTable {
    /// Marks a version as an image, unless it is marked already.
    package mutating func describe(_ id: DatasetVersionID, as image: ImageFacts) {
        update(id) { $0.image = $0.image ?? image }
    }

    /// Keeps a version from being taken as the newest.
    package mutating func markIncomplete(_ id: DatasetVersionID) { update(id) { $0.isIncomplete = true } }

    /// Lets a version be taken as the newest again.
    package mutating func markComplete(_ id: DatasetVersionID) { update(id) { $0.isIncomplete = false } }

    /// Stores the result of a scan.
    ///
    /// A failure does not replace a result for the same advisories, since any reader can start a scan and cancel it.
    package mutating func record(_ scan: ImageScan, of id: DatasetVersionID) {
        if let old = self[id]?.image?.scan, old.advisories == scan.advisories, old.problem == nil, scan.problem != nil {
            return
        }
        update(id) { $0.image?.scan = scan }
    }
}

extension Dataset {
    /// The newest usable version that a build with this key has made.
    package func usableImage(buildKey: String) -> DatasetVersion? {
        versions.last { $0.isUsable && $0.image?.build?.key == buildKey }
    }
}
