import ClusterState
import Foundation
import JobModel
import Testing

struct AddressLeaseTests {
    private var bench = Bench()
    private let time = Bench.at(1)

    private var plan: NetworkPlan? { bench.state.networkPlan(of: Bench.node) }

    private mutating func submitArray(version: Int = 11) {
        for number in 1...2 { bench.apply(.node(.registerNode(Bench.registration(number) { $0.speaks = version }))) }
        bench.apply(.network(.setNetwork(NetworkSettings(), by: Bench.user, time: Bench.at(0))))
        for number in 1...2 {
            let underlay = IPAddress(IPv4Address(rawValue: 0xC000_0200 + UInt32(number)))
            var report = NetworkReport(node: Bench.nodeID(number), site: SiteID(rawValue: "north"), underlay: underlay)
            report.isReady = true
            bench.apply(.network(.reportNetwork(report)))
        }
        bench.submit(
            Bench.specification("a") {
                $0.array = .init(indices: .init(count: 100), atOnce: 3)
                $0.reusesContainer = true
                $0.container.isIsolated = true
                $0.network = JobSpecification.Network()
            }
        )
    }

    private mutating func beginTask(on node: NodeID = Bench.node) throws -> JobRecord {
        let waiting = bench.state.liveJobs.first { $0.state == .queued && !$0.isGated }
        let id = try #require(waiting).id
        bench.apply(.job(.assign(job: id, node: node, reason: "It fits.", time: time)))
        bench.apply(.job(.begin(job: id, node: node, time: time)))
        return try #require(bench.state.job(id))
    }

    private mutating func end(_ task: JobRecord) {
        let exit = ContainerExit.exited(code: 0)
        bench.apply(.job(.exited(job: task.id, incarnation: task.incarnation, exit: exit, consumed: nil, time: time)))
    }

    @Test mutating func `Successive tasks share an isolated address without a change of the firewall`() throws {
        submitArray()
        let first = try beginTask()
        let before = try #require(plan)
        #expect(before.containers.map(\.address) == [first.leasedAddress])
        #expect(before.containers.first?.isIsolated == true)
        #expect(before.containers.first?.account == first.shareAccount)
        end(first)
        #expect(plan == before)
        let second = try beginTask()
        #expect(second.leasedAddress == first.leasedAddress)
        #expect(plan == before)
        #expect(try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(bench.state)) == bench.state)
    }

    @Test mutating func `A block keeps its address from other tasks`() throws {
        submitArray()
        let first = try beginTask()
        bench.apply(.flow(.leaseTasks(after: first.id, count: 2, node: Bench.node, time: time)))
        let followers = bench.state.jobs(in: .blockQueue(first.id)).map(\.leasedAddress)
        #expect(followers == [first.leasedAddress, first.leasedAddress])
        end(first)
        let other = try beginTask()
        #expect(other.leasedAddress != first.leasedAddress)
    }

    @Test mutating func `An idle address stays on its node until that is lost`() throws {
        submitArray()
        let first = try beginTask(on: Bench.nodeID(2))
        end(first)
        let other = try beginTask()
        #expect(other.leasedAddress != first.leasedAddress)
        bench.lose(2, at: 100)
        #expect(bench.state.addressLeases.map(\.node) == [Bench.node])
    }

    @Test mutating func `Only a current release by its node frees an address`() throws {
        submitArray()
        let first = try beginTask()
        let outdated = try #require(bench.state.addressLeases.first)
        bench.apply(.flow(.releaseAddress(outdated)))
        #expect(bench.state.usedAddresses == [outdated.address])
        end(first)
        let second = try beginTask()
        end(second)
        bench.apply(.flow(.releaseAddress(outdated)))
        let current = try #require(bench.state.idleAddressLeases(on: Bench.node).first)
        let release = Command.flow(.releaseAddress(current))
        #expect(!release.mayBeSent(from: Bench.nodeID(2)))
        bench.apply(.attributed(.ofNode(node: Bench.node, command: release)))
        #expect(bench.state.usedAddresses.isEmpty)
    }

    @Test mutating func `Beside older agents a task has its own address and no block`() throws {
        submitArray(version: 10)
        let first = try beginTask()
        #expect(first.address != nil)
        #expect(bench.state.addressLeases.isEmpty)
        let outcome = bench.state.apply(.flow(.leaseTasks(after: first.id, count: 2, node: Bench.node, time: time)))
        #expect(outcome.refusal != nil)
    }
}
