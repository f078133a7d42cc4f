package import ClusterState
package import JobModel

/// The order in which a job prefers sites: by its account's preference, the data that each lacks, and a score.
package struct SiteRanking: Sendable {
    private struct Entry {
        var site: SiteID
        var accountPreference: Int
        var missingBytes: Int64
        var availability: Double
        var preference: Int
        var price: Double
        /// The score, rounded to whole points so that a short outage or a small price difference does not change the
        /// order.
        var score: Int

        /// Smaller is better.
        var sortKey: (Int, Int64, Int) { (-accountPreference, missingBytes, -score) }
    }

    private static let pointsPerPercentDown = 5.0
    private static let pointsForHighestPrice = 50.0
    /// The maximum number of top sites that an explanation lists.
    ///
    /// It is small because each job stores its explanation.
    private static let listedSiteLimit = 4

    /// The sites, best first.
    private var entries: [Entry] = []
    private var ranks: [SiteID: Int] = [:]
    private let hasData: Bool
    private let hasAccountPreference: Bool

    /// Ranks the sites for a job.
    ///
    /// Fails if the job may run at only one site, or if no dataset, agreement or policy ranks its sites.
    package init?(for job: JobRecord, in state: ClusterState, now: Timestamp) {
        var inputs: [DatasetVersionID]? = job.datasets?.inputs
        // The dry run of a submission chooses a node before the job's dataset versions are pinned.
        if inputs == nil, !job.specification.datasetReferences.isEmpty {
            inputs = try? state.pins(of: job.specification, for: job.submitter, at: now).inputs
        }
        let versions: [DatasetVersion] = Set(inputs ?? []).compactMap { state.datasets[$0] }
        let account = state.shares.effectiveSettings(of: job.shareAccount)
        hasAccountPreference = account.ranksSites
        guard
            !versions.isEmpty || account.ranksSites
                || state.sites.records.contains(where: { $0.policy?.ranksSites == true })
        else { return nil }
        var sites = state.knownSites
        let highestPrice: Double = sites.compactMap { state.sites[$0].policy?.price }.max() ?? 1
        if let allowed = job.specification.allowedSites { sites.formIntersection(allowed) }
        if case let named = job.specification.constraints.sites, !named.isEmpty { sites.formIntersection(named) }
        sites = sites.filter(account.allows)
        guard sites.count > 1 else { return nil }
        // Ignore dataset versions that are stored outside the cluster, because nodes hold only their manifests.
        let stored = versions.filter { $0.content.origin == .stored }
        hasData = !stored.isEmpty
        for site in sites.sorted() {
            let record = state.sites[site]
            let preference = record.policy?.preference ?? 0
            let price = record.policy?.price ?? 0
            let availability = record.availability(at: now)
            let downtime: Double = (1 - availability) * 100 * Self.pointsPerPercentDown
            let cost: Double = price / highestPrice * Self.pointsForHighestPrice
            let entry = Entry(
                site: site,
                accountPreference: account.preference(for: site),
                missingBytes: Self.bytes(of: stored, missingAt: site, in: state),
                availability: availability,
                preference: preference,
                price: price,
                score: preference - Int(saturating: (downtime + cost).rounded())
            )
            entries.append(entry)
        }
        entries.sort { $0.sortKey < $1.sortKey }
        var rank = 0
        for (index, entry) in entries.enumerated() {
            if entry.sortKey != entries[rank].sortKey { rank = index }
            ranks[entry.site] = rank
        }
    }

    private static func bytes(of versions: [DatasetVersion], missingAt site: SiteID, in state: ClusterState) -> Int64 {
        var bytes: Int64 = 0
        for version in versions {
            let holders: [NodeRecord] = version.holders.compactMap { state.node($0) }
            if holders.contains(where: { $0.site == site && $0.state.isLive }) { continue }
            bytes += min(version.content.size.rawValue, 1 << 50)
        }
        return bytes
    }

    /// Whether any site is better than another.
    var hasPreference: Bool { ranks.values.contains { $0 > 0 } }

    /// The number of sites that rank above this one.
    func rank(of site: SiteID) -> Int { ranks[site] ?? entries.count }

    /// A sentence with the best sites and the chosen one, with a leading space.
    func comparisonText(chosen: SiteID) -> String {
        let shown =
            entries.prefix(Self.listedSiteLimit) + entries.dropFirst(Self.listedSiteLimit).filter { $0.site == chosen }
        let parts = shown.map { entry -> String in
            let data = entry.missingBytes == 0 ? "has the data" : "lacks \(ByteCount(rawValue: entry.missingBytes))"
            let percent = (entry.availability * 100).text(decimals: 2)
            let factors = "available \(percent) %, preference \(entry.preference), price \(entry.price)"
            let agreed = hasAccountPreference ? "has the account's preference \(entry.accountPreference) and " : ""
            return "\(entry.site) \(agreed)\(hasData ? data + " and " : "")scores \(entry.score) (\(factors))"
        }
        let rest = entries.count > shown.count ? "; \(entries.count - shown.count) more" : ""
        return " Sites, best first: \(parts.joined(separator: "; "))\(rest)."
    }
}

extension PlacementCandidate {
    /// Explains the choice of site, with a leading space; empty if the job neither restricts nor ranks sites.
    func explanation(ofSite site: SiteID) -> String {
        let restriction: String = specification.allowedSites.map { " Its data may not leave \($0.siteNames)." } ?? ""
        return restriction + (siteRanking?.comparisonText(chosen: site) ?? "")
    }
}
