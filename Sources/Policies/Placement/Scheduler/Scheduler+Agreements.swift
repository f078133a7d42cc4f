import ClusterState
import JobModel
import Queueing

// Explains how the limits of an account at its sites delay a job.
extension Scheduler {
    /// The agreements whose limits keep a job from a site where it could otherwise run.
    mutating func fullSites(for record: JobRecord) -> [SiteAgreement] {
        guard let agreements = state.shares.effectiveSettings(of: record.shareAccount).sites else { return [] }
        let entry = makeEntry(for: record)
        let full = queue.sitesAtQuota(for: entry, now: now.seconds)
        guard !full.isEmpty else { return [] }
        let usable = usableSites(for: record)
        return agreements.filter { usable.contains($0.site) && full.contains(nodeCache.siteIndex(of: $0.site)) }
    }

    /// Names the full sites as the whole cause, or in addition to why the job waits at its other sites.
    mutating func adding(_ full: [SiteAgreement], to wait: WaitReason, of record: JobRecord) -> WaitReason {
        let hasOtherSites = !usableSites(for: record).isSubset(of: full.map(\.site))
        return .siteLimits(record.shareAccount, full, elsewhere: hasOtherSites ? wait : nil)
    }

    /// The sites with a node or a machine class that could take a job once other jobs have ended.
    private mutating func usableSites(for record: JobRecord) -> Set<SiteID> {
        let job = PlacementCandidate(representative(of: record), now: now)
        let machines = cachedInactiveMachines(outside: []).views
        var sites = Set<SiteID>()
        for view in nodeCache.activeViewIndices.map({ nodeCache.views[$0] }) + machines
        where !sites.contains(view.record.site) {
            if UnschedulableReason.firstBlocker(for: job, on: view)?.isTransient != false {
                sites.insert(view.record.site)
            }
        }
        return sites
    }
}
