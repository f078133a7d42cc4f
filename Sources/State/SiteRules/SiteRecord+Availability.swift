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
        var recentOutages = outages
        if let cutOffSince { recentOutages.append(SiteOutage(end: now, duration: now - cutOffSince)) }
        var downtime = Duration.zero
        for outage in recentOutages {
            let inWindow: Duration = Self.availabilityWindow - (now - outage.end)
            downtime += max(.zero, min(outage.duration, inWindow))
        }
        return max(0, 1 - downtime / Self.availabilityWindow)
    }

    mutating func addOutage(from start: Timestamp, to end: Timestamp) {
        var recentOutages = outages.filter { end - $0.end < Self.availabilityWindow }
        recentOutages.append(SiteOutage(end: end, duration: max(.zero, end - start)))
        // If the list is too long, merge two consecutive outages. A merged outage expires with the later of the two, so
        // choose outages that are close in time.
        func span(_ index: Int) -> Duration { recentOutages[index].end - recentOutages[max(0, index - 2)].end }
        if recentOutages.count > Self.outageLimit,
            let index = recentOutages.indices.dropFirst(2).min(by: { span($0) < span($1) })
        {
            let earlier = recentOutages.remove(at: index - 1)
            recentOutages[index - 1].duration += earlier.duration
        }
        outages = recentOutages
    }
}
