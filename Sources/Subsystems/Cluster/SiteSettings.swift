package import SubsystemCore
import ClusterModel
import ClusterState
import ControlMessages
import Methods
import Peers
import Placement
import Raft
import Replication
import TLS
import Transport

extension Subsystem {
    /// Stores administrators' site settings, and notes in jobs' histories when their site is cut off.
    package static func siteSettings(_ node: ClusterNode) -> Subsystem {
        Subsystem("settings", routes: [Route(.siteSet, node.setSite)], controllers: [SiteController()])
    }
}

/// Proposes the commands that `SitePlan` computes.
struct SiteController: LeaderController {
    let name = "sites"
    private var plan = SitePlan()

    mutating func steps(_ view: LeaderView) -> [LeaderStep] {
        let voters = view.group.membership.voters.map(\.rawValue)
        return plan.commands(view.state, liveness: view.liveness, voters: voters, at: view.monotonicNow, now: view.now)
            .map { .propose($0) }
    }
}

extension ClusterNode {
    fileprivate func setSite(_ request: WireSiteSetRequest, _ call: RPCCall) async throws -> WireSiteSetReply {
        let site = SiteID(rawValue: request.site)
        var change = SiteChange(site: site, by: UserID(rawValue: call.peer.commonName), time: now())
        if request.hasPartitionTimeoutSeconds {
            let timeout = Duration.seconds(request.partitionTimeoutSeconds)
            let minimum = fence.configuration.partitionTimeout
            guard timeout == .zero || timeout >= minimum else {
                throw RPCFailure(
                    .invalid,
                    "a site's timeout cannot be less than `cluster.partitionTimeout`, which is \(minimum.text); lower that on every node"
                )
            }
            change.partitionTimeout = timeout
        }
        if !request.link.isEmpty {
            change.link = LinkLimit(
                between: site,
                and: SiteID(rawValue: request.link),
                megabits: Int(request.limitMegabits)
            )
        }
        change.policy = try SitePolicy(request)
        if let refusal = try await replica.propose(.site(.setSite(change))).refusal { throw RPCFailure(refusal) }
        // A short wait is enough, because a reachable node confirms the new timeout within two lease requests.
        if change.partitionTimeout != nil {
            try await replica.wait(within: .seconds(5), every: .milliseconds(50)) {
                $0.sites[site].partitionTimeout.isSettled
            }
        }
        let state = await replica.state
        let fencing = fence.configuration.raised(to: state.sites[site].partitionTimeout.wanted)
        let unconfirmedNodes = await leadership.liveness.map { SitePlan.unconfirmedNodes(for: site, state, $0) } ?? []
        var reply = WireSiteSetReply()
        reply.partitionTimeoutSeconds = fencing.partitionTimeout.inSeconds
        reply.lossDelaySeconds = fencing.lossDelay.inSeconds
        reply.inForce = state.sites[site].partitionTimeout.isSettled
        reply.waitsFor = unconfirmedNodes.prefix(10).map(\.rawValue)
        reply.policySet = change.policy != nil
        return reply
    }
}

extension SitePolicy {
    /// The policy changes in a request; nil if it has none.
    fileprivate init?(_ request: WireSiteSetRequest) throws {
        guard request.hasPreference || request.hasPrice || request.hasStorageNetworks else { return nil }
        guard request.price.isFinite else { throw RPCFailure(.invalid, "write the price as a number, such as 0.04") }
        self.init()
        if request.hasPreference { preference = Int(request.preference) }
        if request.hasPrice { price = request.price }
        guard request.hasStorageNetworks else { return }
        storageNetworks = try request.storageNetworks.split(separator: ",").map { text -> IPv4Prefix in
            if let network = IPv4Prefix(text) ?? IPv4Prefix("\(text)/32") { return network }
            throw RPCFailure(.invalid, "\(quoted(String(text))) is not an IPv4 address or network, such as 10.2.0.0/24")
        }
    }
}
