import JobModel
import Synchronization
import Testing

@testable import ClusterState

struct RandomNetworkViewTests {
    /// The rule that a node's network view breaks, if any.
    private static func violation(of node: NodeID, _ view: NetworkView, in state: ClusterState) -> String? {
        var viewed = state
        viewed.networkView = view
        if state.node(node)?.isIngress == true, viewed.routedServices(on: node) != state.routedServices(on: node) {
            return "an ingress node has the endpoints of the full state"
        }
        if state.activeJobs(on: node).contains(where: {
            viewed.endpoints(calledBy: $0) != state.endpoints(calledBy: $0)
        }) {
            return "a call has the endpoints of its service"
        }
        let plans = [state.networkPlan(of: node), state.networkPlan(of: node, from: view)]
        let machine = Firewall.Machine(interfaces: [], sitePort: 1, tunnelPort: 2, nonForwardingFamilies: [])
        let incoming = state.activeJobs(on: node).compactMap(\.routedAddress)
        let elements = plans.map { plan in
            plan.map {
                Firewall($0, rules: state.networkPolicy.rules, incomingAddresses: incoming, on: machine).table.elements
            }
        }
        guard elements[0] == elements[1] else {
            return "a view gives the same firewall: \((elements[0] ?? [:]).filter { $1 != elements[1]?[$0] })"
        }
        guard plans[0]?.localMember.isGateway == true else { return nil }
        let isSame = state.network.sites.allSatisfy {
            plans[0]?.prefixes(of: $0.site) == plans[1]?.prefixes(of: $0.site)
        }
        return isSame ? nil : "a gateway has the same routes to other sites"
    }

    @Test(arguments: Seeds.range(count: 3))
    func `A network view gives what the full state gives`(seed: UInt64) throws {
        let follower = Mutex((index: NetworkIndex(), steps: 0))
        let invariant = Invariant { step in
            follower.withLock { follower -> String? in
                follower.steps += 1
                let members = step.state.members
                guard follower.steps.isMultiple(of: 7), !members.isEmpty else { return nil }
                let node = members[follower.steps / 7 % members.count].node
                follower.index.update(to: step.state)
                return Self.violation(of: node, follower.index.view(for: node), in: step.state)
            }
        }
        try RandomCluster(seed: seed, invariants: [invariant]).run()
    }
}
