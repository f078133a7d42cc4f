package import ClusterModel

/// A period during which a site was unreachable.
struct SiteOutage: Sendable, Codable, Equatable {
    var end: Timestamp
    var duration: Duration
}

extension SiteRecord {
    private static let availabilityWindow = Duration.seconds(7 * 86400)
    private static let outageLimit = 32

    /// The fraction of the last seven days in which the site was reachable, from 0 to 1.
    package func availability(at now: Timestamp) -> Double {
        var all = outages ?? []
        if let cutOffSince { all.append(SiteOutage(end: now, duration: now - cutOffSince)) }
        var lost = Duration.zero
        for outage in all {
            let inWindow: Duration = Self.availabilityWindow - (now - outage.end)
            lost += max(.zero, min(outage.duration, inWindow))
        }
        return max(0, 1 - lost / Self.availabilityWindow)
    }

    mutating func addOutage(from start: Timestamp, to end: Timestamp) {
        var all = (outages ?? []).filter { end - $0.end < Self.availabilityWindow }
        all.append(SiteOutage(end: end, duration: max(.zero, end - start)))
        // If the list is too long, merge two consecutive outages that are close in time, so that old outages still
        // expire.
        func span(_ index: Int) -> Duration { all[index].end - all[max(0, index - 2)].end }
        if all.count > Self.outageLimit, let index = all.indices.dropFirst(2).min(by: { span($0) < span($1) }) {
            let earlier = all.remove(at: index - 1)
            all[index - 1].duration += earlier.duration
        }
        outages = all
    }
}
