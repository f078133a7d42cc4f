import ClusterState
import JobModel
import Testing

/// Node 1 is the only full replica, and nodes 2 to 4 have views.
struct ViewDispatcherTests {
    private var bench = Bench()
    private var dispatcher = ViewDispatcher()
    private var views: [NodeID: ClusterState] = [:]
    private let workers = (2...4).map(Bench.nodeID)
    private let worker = Bench.nodeID(2)

    init() {
        for number in 1...4 {
            bench.apply(.node(.registerNode(Bench.registration(number) { $0.speaks = ClusterState.newestVersion })))
        }
        advance()
        for node in workers {
            dispatcher.subscribe(node)
            deliver(to: node)
        }
    }

    @discardableResult
    private mutating func advance() -> Set<NodeID> { dispatcher.advance(to: bench.state, replicas: [Bench.node]) }

    @discardableResult
    private mutating func deliver(to node: NodeID) -> ViewChanges {
        let changes = dispatcher.takeChanges(for: node)
        _ = views[node, default: ClusterState()].applyViewChanges(changes)
        return changes
    }

    @Test mutating func `A job wakes only its node`() {
        bench.submit()
        #expect(advance() == [])
        bench.assign(to: 2)
        #expect(advance() == [worker])
        deliver(to: worker)
        #expect(views[worker]?.jobs == [bench.job])
    }

    @Test mutating func `A cordon wakes only its node`() {
        bench.apply(.node(.cordon(node: worker, by: Bench.user, time: Bench.at(1))))
        #expect(advance() == [worker])
    }

    @Test mutating func `The progress of an array wakes only the node of the task`() throws {
        bench.submit(Bench.specification("a") { $0.array = .init(indices: .init(count: 100), atOnce: 3) })
        let time = Bench.at(1)
        for (index, node) in workers.enumerated() {
            let task = Bench.id(1).child(index)
            bench.apply(.job(.assign(job: task, node: node, reason: "It fits.", time: time)))
            bench.apply(.job(.begin(job: task, node: node, time: time)))
            bench.apply(.job(.started(job: task, incarnation: Incarnation(rawValue: 1), time: time)))
        }
        advance()
        let task = try #require(bench.state.activeJobs(on: worker).first)
        let exit = ContainerExit.exited(code: 0)
        bench.apply(
            .job(
                .exited(
                    job: task.id,
                    incarnation: task.incarnation,
                    exit: exit,
                    consumed: .seconds(1),
                    time: Bench.at(3)
                )
            )
        )
        #expect(advance() == [worker])
    }

    @Test mutating func `A shared part is encoded once`() {
        bench.apply(.node(.cordon(node: Bench.node, by: Bench.user, time: Bench.at(1))))
        advance()
        var encoded: [ViewKey] = []
        for node in workers {
            let changes = dispatcher.takeChanges(for: node) { part in
                encoded.append(part.key)
                part.bytes = [1]
            }
            #expect(changes.parts.map(\.key) == [.node(Bench.node)])
        }
        #expect(encoded == [.node(Bench.node)])
    }

    @Test mutating func `A slow reader's backlog drops the jobs that came and went`() {
        bench.submit()
        bench.assign(to: 2)
        advance()
        bench.apply(.job(.requestCancel(job: Bench.id(1), grace: nil, by: Bench.user, time: Bench.at(2))))
        bench.state = bench.state.replacingJobs(by: [])
        advance()
        let changes = deliver(to: worker)
        #expect(changes.isEmpty)
    }

    @Test mutating func `A lost node sees that its job runs elsewhere`() {
        bench.submit()
        bench.assign(to: 2)
        advance()
        bench.apply(.node(.nodeLost(node: worker, reason: "", time: Bench.at(60))))
        bench.assign(to: 3, at: 61)
        advance()
        deliver(to: worker)
        #expect(views[worker]?.job(Bench.id(1))?.assignedNode == Bench.nodeID(3))
    }

    @Test mutating func `A removed node learns of its removal, and of nothing later`() {
        bench.apply(.node(.nodeLeft(NodeDeparture(node: worker, by: Bench.user, time: Bench.at(1)))))
        let woken = advance()
        #expect(woken.contains(worker))
        deliver(to: worker)
        #expect(views[worker]?.node(worker)?.state == .left)
        bench.apply(.node(.cordon(node: Bench.node, by: Bench.user, time: Bench.at(2))))
        advance()
        let changes = deliver(to: worker)
        #expect(changes.isEmpty)
    }

    @Test func `A view with few nodes is not a cluster of one`() {
        var view = ClusterState()
        _ = view.applyViewChanges(ViewChanges())
        #expect(!view.isStandalone)
        #expect(view.usableStateVersion == view.version)
    }
}
