package import ClusterModel
package import StateCore

// Copies of versions that their owner keeps at chosen sites. The leader finds a holder at each of those sites.
extension DatasetTable {
    /// The most sites with a copy of one version.
    package static let copyLimit = 16

    /// Asks for a copy at a site; this is idempotent.
    package mutating func addCopy(of version: DatasetVersion, at site: SiteID) throws(Refusal) -> [DatasetEvent] {
        let id = version.id
        guard version.content.origin == .stored else {
            throw Refusal(
                .invalid,
                "Dataset \(id) refers to a bucket or a shared folder, so no node stores its files."
            )
        }
        guard version.sites?.contains(site) != false else {
            let allowed = (version.sites ?? []).map(\.rawValue).joined(separator: ", ")
            throw Refusal(.conflict, "Dataset \(id) may not leave \(allowed). `godwit dataset release` lifts that.")
        }
        let sites = version.copySites ?? []
        guard !sites.contains(site) else { return [] }
        guard sites.count < Self.copyLimit else {
            throw Refusal(.exhausted, "A version has copies at up to \(Self.copyLimit) sites. Remove one first.")
        }
        update(id) { $0.copySites = (sites + [site]).sorted() }
        return [DatasetEvent(.datasetChanged, id.name, "Asked for a copy of dataset \(id) at site \(site).")]
    }

    /// Gives up the copy at a site, and drops the holders that were needed only for it.
    package mutating func removeCopy(of id: DatasetVersionID, at site: SiteID, dropping: [NodeID]) -> DatasetEvent {
        update(id) { version in
            let rest = (version.copySites ?? []).filter { $0 != site }
            version.copySites = rest.isEmpty ? nil : rest
            version.holders.removeAll(where: dropping.contains)
        }
        return DatasetEvent(.datasetChanged, id.name, "Gave up the copy of dataset \(id) at site \(site).")
    }
}
