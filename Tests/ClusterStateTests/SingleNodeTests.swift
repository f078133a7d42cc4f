import ClusterState
import JobModel
import Testing

/// A single agent has a node record like any other, and keeps the freedoms of being alone.
struct SingleNodeTests {
    private func register(_ name: String, member: UInt64, speaks: Int) -> Command {
        let registration = NodeRegistration(
            node: NodeID(rawValue: name),
            member: member,
            site: SiteID(rawValue: "coast"),
            address: "\(name):7420",
            vcpus: 2,
            memory: .gibibytes(4),
            speaks: speaks,
            time: Bench.at(10)
        )
        return .node(.registerNode(registration))
    }

    @Test(arguments: [9, StateVersion.newest])
    func `A new cluster stays private unless a release without privacy joins it`(speaks: Int) throws {
        func state(startsPrivate: Bool?) -> ClusterState {
            var state = ClusterState()
            _ = state.apply(
                .access(.setGates([.paths], closed: true, by: nil, time: .epoch, startsPrivate: startsPrivate))
            )
            _ = state.apply(register("knot", member: 1, speaks: 9))
            #expect(state.access.isEnforced(.privacy) == (startsPrivate == true))
            #expect(state.apply(register("ruff", member: 2, speaks: speaks)).refusal == nil)
            return state
        }
        // 0.4.0 ignores the field, and must reach the same state.
        #expect((state(startsPrivate: true) == state(startsPrivate: nil)) == (speaks == 9))
    }

    @Test(arguments: [false, true])
    func `Jobs follow a single node to its new name`(wasRegistered: Bool) throws {
        var state = Bench.running().state
        let (old, new) = (try #require(state.job(Bench.id(1))?.node), NodeID(rawValue: "renamed"))
        if wasRegistered { _ = state.apply(register(old.rawValue, member: 1, speaks: 9)) }
        #expect(state.needsRename(to: new) && !state.needsRename(to: old))
        #expect(state.apply(.node(.renameNode(to: new, time: Bench.at(10)))).refusal == nil)
        #expect(state.apply(register("renamed", member: 1, speaks: StateVersion.newest)).refusal == nil)
        #expect(state.nodes.map(\.node) == [new] && state.activeJobs(on: new).map(\.state) == [.running])
        _ = state.apply(register("ruff", member: 2, speaks: StateVersion.newest))
        #expect(state.apply(.node(.renameNode(to: old, time: Bench.at(11)))).refusal != nil)
    }
}
