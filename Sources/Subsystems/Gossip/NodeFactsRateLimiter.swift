import ClusterModel

/// Rate-limits the gossip of a node's facts (its address, capabilities and load).
///
/// Each update costs every member about ten sends. If 200 nodes each sent their load every ten seconds, gossip would
/// take 20 kB/s per node. So only changes other than load are sent at once. A load change of a fifth of the capacity is
/// sent once it has persisted, and a smaller change at most once an hour. The leader gets current loads from the nodes'
/// reports instead.
struct NodeFactsRateLimiter: Sendable {
    /// How long a load change must last before it is sent.
    static let debounceTime: Duration = .seconds(5)
    /// The minimum interval between load updates in a pool of up to 100 members; proportionally longer in larger pools.
    static let loadPeriod: Duration = .seconds(20)
    /// The minimum interval for load changes of less than a fifth.
    static let smallChangePeriod: Duration = .seconds(3_600)
    /// The smallest load change that is ever sent, as a fraction of the capacity.
    static let minimumLoadChange = 0.05

    private var published: NodeFactsSummary?
    private var publishedAt: ContinuousClock.Instant?
    private var changedAt: ContinuousClock.Instant?

    /// Whether these facts must be sent now; if so, they are recorded as sent.
    mutating func mustPublish(_ facts: NodeFactsSummary, memberCount: Int, now: ContinuousClock.Instant) -> Bool {
        guard let published, let publishedAt else { return markPublished(facts, now) }
        guard !facts.differsExceptInLoad(from: published) else { return markPublished(facts, now) }
        let change = facts.largestLoadChange(from: published)
        let poolScale = max(1, Double(memberCount) / 100)
        guard change >= 0.2 else {
            changedAt = nil
            guard change >= Self.minimumLoadChange, now - publishedAt >= Self.smallChangePeriod * poolScale else {
                return false
            }
            return markPublished(facts, now)
        }
        let since = changedAt ?? now
        changedAt = since
        guard now - since >= Self.debounceTime, now - publishedAt >= Self.loadPeriod * poolScale else { return false }
        return markPublished(facts, now)
    }

    private mutating func markPublished(_ facts: NodeFactsSummary, _ now: ContinuousClock.Instant) -> Bool {
        published = facts
        publishedAt = now
        changedAt = nil
        return true
    }
}

extension NodeFactsSummary {
    /// Whether anything other than the load differs.
    func differsExceptInLoad(from published: NodeFactsSummary) -> Bool {
        crossSiteSummary != published.crossSiteSummary
    }

    /// The largest change of any load, as a fraction of the capacity.
    ///
    /// A change between idle and busy (the first or last container) counts as 1.
    func largestLoadChange(from published: NodeFactsSummary) -> Double {
        func relativeChange(_ new: Double, _ old: Double, of capacity: Double) -> Double {
            capacity > 0 ? abs(new - old) / capacity : 0
        }
        let vcpus = load.capacity.rawValue
        var changes = [
            relativeChange(load.allocated.rawValue, published.load.allocated.rawValue, of: vcpus),
            relativeChange(load.used.rawValue, published.load.used.rawValue, of: vcpus),
            relativeChange(
                Double(load.memoryUsed.rawValue),
                Double(published.load.memoryUsed.rawValue),
                of: Double(load.memoryTotal.rawValue)
            ),
            relativeChange(
                Double(load.containerCount),
                Double(published.load.containerCount),
                of: Double(max(load.containerCount, published.load.containerCount))
            ),
        ]
        for (new, old) in zip(devices, published.devices) {
            changes.append(relativeChange(new.utilization ?? -1, old.utilization ?? -1, of: 1))
            changes.append(
                relativeChange(
                    Double(new.memoryUsed.rawValue),
                    Double(old.memoryUsed.rawValue),
                    of: Double(new.memoryTotal.rawValue)
                )
            )
        }
        return changes.max() ?? 0
    }
}
