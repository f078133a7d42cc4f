package import ClusterModel
package import StateCore

/// The settings of sites and of the links between them.
package struct SiteTable: Sendable, Codable, Equatable {
    /// The longest partition timeout that a site may have.
    package static let partitionTimeoutLimit = Duration.seconds(86_400)
    /// The longest election timeout.
    package static let electionTimeoutLimit = Duration.seconds(5)

    /// The sites that differ from the defaults, sorted by name.
    package private(set) var records: [SiteRecord] = []
    /// The bandwidth limits between sites, sorted by the sites' names.
    package private(set) var links: [LinkLimit] = []
    /// The Raft election timeout, if it is longer than the built-in default.
    package private(set) var electionTimeout = TwoPhaseTimeout()
    /// A counter that increases whenever a timeout is set; each node tells the leader which revision it has applied.
    package private(set) var revision: UInt64 = 0

    /// When an additional site first joined the cluster.
    ///
    /// Jobs submitted since then prefer to have a checkpoint copy at another site.
    ///
    /// Earlier releases kept copies at the job's own site, and did not record whether the
    /// job had asked for that.
    package private(set) var firstJoined: Timestamp?

    package init() {}

    /// The record of a site; an empty one when nothing is known.
    package private(set) subscript(site: SiteID) -> SiteRecord {
        get {
            let position = records.firstSortedIndex { $0.site >= site }
            return position < records.count && records[position].site == site
                ? records[position] : SiteRecord(site: site)
        }
        set {
            records.removeAll { $0.site == site }
            guard newValue != SiteRecord(site: site) else { return }
            records.insert(newValue, at: records.firstSortedIndex { $0.site >= site })
        }
    }

    /// How long the jobs of a site keep running when it is cut off now; `minimum` is `cluster.partitionTimeout`.
    package func partitionTimeout(of site: SiteID, atLeast minimum: Duration) -> Duration {
        max(minimum, self[site].partitionTimeout.shorter)
    }

    /// The longest wanted or settled partition timeout of any site.
    package var longestPartitionTimeout: Duration { records.map(\.partitionTimeout.longer).max() ?? .zero }

    /// The limit of a link in Mbit/s; nil when it has none.
    package func linkLimit(between one: SiteID, and other: SiteID) -> Int? {
        let sitePair = (min(one, other), max(one, other))
        let position = links.firstSortedIndex { ($0.first, $0.second) >= sitePair }
        return position < links.count && (links[position].first, links[position].second) == sitePair
            ? links[position].megabits : nil
    }

    /// Applies a command, or refuses it and changes nothing; `known` are the sites that have nodes.
    package mutating func apply(
        _ command: SiteCommand,
        known: Set<SiteID>,
        audit: inout AuditLog
    ) throws(Refusal) -> Acceptance {
        switch command {
        case .setSite(let change):
            try Self.check(change, known: known)
            set(change, audit: &audit)
        case .settlePartitionTimeout(let site, let revision): try self[site].partitionTimeout.confirmChange(revision)
        case .settleElectionTimeout(let revision): try electionTimeout.confirmChange(revision)
        case .setElectionTimeout(let timeout, let roundTrip, let time):
            guard (.zero...Self.electionTimeoutLimit).contains(timeout) else {
                throw Refusal(.invalid, "The election timeout is at most \(Self.electionTimeoutLimit.text).")
            }
            revision += 1
            electionTimeout.beginChange(timeout, revision: revision)
            let wait = timeout == .zero ? "the default" : timeout.text
            audit.add("The election timeout is \(wait): a round trip takes \(roundTrip.text).", by: "leader", at: time)
        case .setCutOff(let site, let since, let time):
            guard known.contains(site), (since == nil) != (self[site].cutOffSince == nil) else {
                throw Refusal(.stale, "The state of site \(site) is unchanged.")
            }
            self[site].cutOffSince = since
            audit.add("Site \(site) is \(since.map { "cut off since \($0)" } ?? "back").", by: "leader", at: time)
        }
        return Acceptance()
    }

    /// Records an outage, which lowers the site's availability.
    package mutating func noteOutage(of site: SiteID, from start: Timestamp, to end: Timestamp) {
        self[site].addOutage(from: start, to: end)
    }

    /// Records that the first node of an additional site has joined.
    package mutating func recordAdditionalSite(at time: Timestamp) { firstJoined = firstJoined ?? time }

    /// Forgets the sites whose last node has left, except for their policies: autoscaled machines may come back.
    package mutating func removeAll(except known: Set<SiteID>) {
        for record in records where !known.contains(record.site) {
            self[record.site] = SiteRecord(site: record.site, policy: record.policy)
        }
        links.removeAll { !known.contains($0.first) || !known.contains($0.second) }
    }

    private static func check(_ change: SiteChange, known: Set<SiteID>) throws(Refusal) {
        for case let site? in [change.site, change.link?.first, change.link?.second] where !known.contains(site) {
            guard !known.isEmpty else { throw Refusal(.conflict, "This agent is alone. Join another node first.") }
            let closest = closestText(to: site.rawValue, among: known.map(\.rawValue).sorted())
            let hint = closest.map { " Did you mean '\($0)'?" } ?? ""
            throw Refusal(.notFound, "There is no site \(site).\(hint) `godwit site list` shows every site.")
        }
        if let timeout = change.partitionTimeout, !(.zero...partitionTimeoutLimit).contains(timeout) {
            throw Refusal(.invalid, "A site's partition timeout is at most \(partitionTimeoutLimit.text).")
        }
        try change.policy?.check()
        guard let link = change.link else { return }
        guard link.first < link.second else { throw Refusal(.invalid, "A link is between two different sites.") }
        guard (0...1_000_000).contains(link.megabits) else {
            throw Refusal(.invalid, "The limit of a link is 1 to 1000000 Mbit/s, or none.")
        }
    }

    private mutating func set(_ change: SiteChange, audit: inout AuditLog) {
        func addAuditEntry(_ sentence: String) { audit.add(sentence, by: change.by.rawValue, at: change.time) }
        if let timeout = change.partitionTimeout, timeout != self[change.site].partitionTimeout.wanted {
            revision += 1
            self[change.site].partitionTimeout.beginChange(timeout, revision: revision)
            let time = timeout == .zero ? "`cluster.partitionTimeout`" : timeout.text
            addAuditEntry("The partition timeout of site \(change.site) is set to \(time).")
        }
        if let policy = change.policy {
            self[change.site].policy = (self[change.site].policy ?? SitePolicy()).applying(policy)
            addAuditEntry("Site \(change.site) is set to \(policy.summary).")
        }
        guard let link = change.link else { return }
        let sitePair = (link.first, link.second)
        links.removeAll { ($0.first, $0.second) == sitePair }
        if link.megabits > 0 { links.insert(link, at: links.firstSortedIndex { ($0.first, $0.second) >= sitePair }) }
        let limit = link.megabits > 0 ? "a limit of \(link.megabits) Mbit/s" : "no limit"
        addAuditEntry("The link between sites \(link.first) and \(link.second) has \(limit).")
    }
}
