import ClusterState
import JobModel
import Testing

/// An upgrade takes no right from a member, and gives none to the nodes that join later.
struct WorkerReadsTests {
    private var bench = Bench()

    /// The numbers of the nodes that would list all jobs as workers.
    private var readers: [Int] { (1...9).filter { bench.state.viewer(ofWorker: Bench.nodeID($0)).seesAll } }

    /// Registers nodes, of which n2 has `cluster.voter: never`.
    private mutating func register(_ numbers: [Int], release: String = productVersion, speaks: Int? = nil) {
        for number in numbers {
            var registration = Bench.registration(number)
            registration.version = release
            registration.speaks = speaks ?? ClusterState.newestVersion
            if number == 2 { registration.labels = [NodeRecord.nonVoterLabel] }
            bench.apply(.node(.registerNode(registration)))
        }
    }

    private mutating func allowVoters(_ numbers: [Int]) {
        bench.apply(.access(.allowVoters(numbers.map(Bench.nodeID), by: Bench.user, time: Bench.at(0))))
    }

    private mutating func label(_ number: Int, _ labels: [Label]) {
        bench.apply(.share(.labelNode(Bench.nodeID(number), labels: labels, by: Bench.user, time: Bench.at(0))))
    }

    @Test(arguments: [false, true])
    mutating func `Members keep reading all jobs when an upgrade becomes final`(isLastLost: Bool) {
        register([1, 2, 3, 4, 5], release: "0.5.0", speaks: 10)
        allowVoters([1, 2])
        label(3, [Label(key: "zone", value: "a")])
        label(4, [Label(key: "reads-all-jobs", value: "no")])
        register([1, 2, 3, 4])
        // Agents of 0.5.0 must still reach the same state.
        #expect(bench.state.shares.labels(of: Bench.nodeID(2)).isEmpty)
        if isLastLost {
            bench.apply(.node(.nodeLost(node: Bench.nodeID(5), reason: "", time: Bench.at(1))))
        } else {
            register([5])
        }
        register([6])
        #expect(readers == [1, 2, 3, 5])
        #expect(bench.state.shares.labels(of: Bench.nodeID(1)).isEmpty)
        #expect(bench.state.node(Bench.nodeID(3))?.allLabels.map(\.key) == ["reads-all-jobs", "zone"])

        label(3, [])
        register([3, 5])
        #expect(readers == [1, 2, 5])
    }

    @Test mutating func `The first workers of a new cluster get no label`() {
        register([1], speaks: 9)
        register([2, 3])
        allowVoters([1])
        #expect(!bench.state.has(.workerViews))
        register([1])
        #expect(bench.state.has(.workerViews))
        #expect(readers == [1])
    }

    @Test(arguments: [false, true])
    mutating func `A machine class can give the label to its machines`(hasLabel: Bool) {
        register([1, 3])
        let machine = Bench.nodeID(3)
        var settings = ClassSettings(name: "rented", site: SiteID(rawValue: "north"))
        settings.vcpus = 4
        settings.memory = .gibibytes(8)
        settings.provider = "local"
        settings.via = [Bench.node]
        settings.nodes = [machine]
        settings.suspends = true
        if hasLabel { settings.labels = [Label(key: "reads-all-jobs", value: "yes")] }
        let cluster = ClusterID(rawValue: "c")
        bench.apply(.machine(.setClass(settings, cluster: cluster, draw: "1", by: Bench.user, time: Bench.at(1))))
        var decision = MachineDecision(revision: bench.state.machines.revision, time: Bench.at(2))
        decision.machines = [MachineRecord(machine, of: settings.name, at: Bench.at(2))]
        bench.apply(.machine(.decideMachines(decision)))
        #expect(bench.state.trustsReads(through: machine) == hasLabel)
    }
}
