import ClusterState
import Foundation
import FunctionPlanning
import JobModel
import Testing

/// The planner and the state machine together make one job for each version of each object.
struct CallPlannerTests {
    @Test(arguments: UInt64(1)...12)
    func `No version gets two calls and the last gets one, whatever is lost or repeated`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var world = FunctionWorld { $0.batchFiles = Int(seed % 3) + 1 }
        var delayed: [[(command: Command, objects: [String])]] = []
        for _ in 0..<400 {
            switch Int.random(in: 0..<12, using: &random) {
            case 0...2: world.write("file-\(Int.random(in: 0..<40, using: &random))")
            case 3: world.list(limit: 5)
            case 4: delayed.append(world.plan())
            case 5: if let proposals = delayed.randomElement(using: &random) { world.commit(proposals) }
            case 6:
                // An outage in which the source looks empty.
                let source = exchange(&world.source, with: [:])
                world.list()
                world.pass()
                world.source = source
            case 7:
                world.planner = CallPlanner()
                guard Int.random(in: 0..<8, using: &random) == 0 else { continue }
                let stored = try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(world.state))
                #expect(stored == world.state)
                world.state = stored
            case 8: world.pass()
            case 9: world.settleFailed(retries: true)
            default: world.runNext(exitCode: Int32.random(in: 0...1, using: &random))
            }
            #expect(world.live.count { !$0.isGated } <= 2)
        }
        world.settleFailed(retries: true)
        world.drain()
        world.list()
        world.drain()
        #expect(Set(world.called).count == world.called.count)
        #expect(Set(world.source.values.map { "\($0.name) \($0.version)" }).isSubset(of: world.called))
        #expect(world.live.isEmpty && world.state.callsForRetry(of: FunctionWorld.id).isEmpty)
    }

    @Test func `A burst has only a window of jobs, oldest first, with deadlines from their arrival`() {
        var world = FunctionWorld()
        let files = (0..<25_000).map { world.write("file-\(24_999 - $0)") }
        let arrived = world.source["file-24999"]?.arrivalTime
        world.list()
        world.pass()
        world.pass()
        #expect(world.called == Array(files.prefix(4)) && world.planner.pendingCount == 24_996)
        #expect(world.live.map(\.isGated) == [false, false, true, true] && world.function.function?.backlog == 24_996)
        #expect(
            world.live[0].specification.name == "classify[1]"
                && world.live[0].deadline == arrived.map { $0 + .seconds(60) }
        )
        world.runNext()
        #expect(world.live.map(\.isGated) == [false, false, true] && world.function.function?.completed == 1)
    }

    @Test func `A batch starts when it is full, or when its first file has waited`() {
        var world = FunctionWorld { ($0.batchFiles, $0.batchWait) = (3, .seconds(10)) }
        for name in ["a", "b", "c", "d"] { world.write(name) }
        world.list()
        world.pass()
        #expect(world.called.count == 3 && world.planner.deadline == world.now + .seconds(10))
        world.now = world.now + .seconds(10)
        world.pass()
        #expect(world.live.map { $0.specification.files.call?.inputs.count } == [3, 1])
    }

    @Test func `The next version of a file waits for the call of the one before`() {
        var world = FunctionWorld()
        for _ in 1...2 {
            world.write("a")
            world.list()
            world.pass()
        }
        #expect(world.called == ["a 1"])
        world.drain()
        #expect(world.called == ["a 1", "a 2"])
    }

    @Test func `Failed calls outlast pruning, stall the function at their limit, and run again`() {
        var world = FunctionWorld()
        for number in 0..<FunctionStatus.failureLimit + 10 { world.write("file-\(number)") }
        world.drain(exitCode: 1)
        #expect(world.state.isStalled(world.function) && world.called.count < world.source.count)
        _ = world.state.apply(.job(.prune(time: world.now + .seconds(30 * 86400))))
        #expect(world.state.callsForRetry(of: FunctionWorld.id).count == world.called.count)
        world.settleFailed(retries: true)
        world.drain()
        #expect(world.function.function?.completed == world.source.count && !world.state.isStalled(world.function))
    }

    @Test func `A pause and an update keep what was handled, and a removal frees it`() {
        var world = FunctionWorld()
        world.write("a")
        world.drain(exitCode: 1)
        world.control(.hold)
        world.write("b")
        world.drain()
        #expect(world.called == ["a 1"])
        world.control(.release)
        #expect(world.apply(FunctionWorld.specification(to: "/elsewhere")) == nil)
        world.drain()
        #expect(world.called == ["a 1", "b 2"] && world.function.function?.version == 2)
        _ = world.state.apply(
            .job(.requestCancel(job: FunctionWorld.id, grace: nil, by: FunctionWorld.owner, time: world.now))
        )
        #expect(world.function.state == .cancelled && world.state.handledObjects(of: FunctionWorld.id).count == 0)
        #expect(world.state.count(of: .archivable) == world.state.jobCount)
    }

    @Test func `A loop is refused, also through other functions, and a chain is not`() {
        var world = FunctionWorld()
        func function(_ name: String, _ from: String, _ to: String) -> JobSpecification {
            FunctionWorld.specification(name, from: from, to: to)
        }
        #expect(world.apply(function("self", "/a", "/a/results"))?.reason?.code == .functionLoop)
        #expect(world.apply(function("second", "/out", "/input")) == nil)
        #expect(
            world.apply(function("third", "/input", "/in/again"))?.message.contains("'classify' and 'second'") == true
        )
    }

    @Test func `Fingerprints are bounded, and what they stood for stays handled`() {
        var handled = HandledObjects()
        let keys = (0..<5000).map {
            HandledObjects.Key(
                SourceObject(
                    name: "file-\($0)",
                    version: "1",
                    size: .zero,
                    arrivalTime: Timestamp(seconds: Double($0 / 700))
                )
            )
        }.sorted()
        for key in keys {
            #expect(!handled.contains(key))
            handled.insert(key, limit: 100)
        }
        #expect(handled.count <= 100 && keys.allSatisfy(handled.contains))
    }
}
