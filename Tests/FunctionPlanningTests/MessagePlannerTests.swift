import FunctionPlanning
import JobModel
import Testing

@testable import ClusterState

/// The planner and the state machine together give each message one call, and acknowledge none without.
struct MessagePlannerTests {
    private var world = FunctionWorld()
    private var planner = MessagePlanner()

    private static func message(_ id: String, _ content: String = "eA==") -> QueueMessage {
        QueueMessage(id: id, receipt: "receipt of \(id)", content: content)
    }

    private mutating func receive(_ messages: [QueueMessage]) {
        var number = planner.heldCount
        planner.receive(messages) {
            number += 1
            return "\(number)"
        }
    }

    private var calls: [MessagePlanner.Call] { planner.calls(for: world.function, in: world.state, now: world.now) }

    /// Returns whether the state has accepted the call.
    @discardableResult
    private mutating func commit(_ call: MessagePlanner.Call) -> Bool {
        let function = world.function
        let job = function.specification.call(FunctionCall(inputs: call.inputs))
        let command = FunctionCommand.addCall(
            function: function.id,
            version: function.function?.version ?? 0,
            call: Submission(id: function.id, specification: job, submitter: function.submitter, time: world.now),
            origin: .trigger(objects: call.keys, names: [], backlog: 0),
            time: world.now
        )
        return world.state.apply(.function(command)).refusal == nil
    }

    private mutating func receipts() -> [String] { planner.takeReceipts(of: FunctionWorld.id, in: world.state) }

    @Test(arguments: UInt64(1)...12)
    mutating func `Each message gets one call, whatever is lost, late or repeated`(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        world = FunctionWorld { $0.batchFiles = Int(seed % 3) + 1 }
        let all = (0..<40).map { "m\($0)" }
        var queue = all
        var proposed: [MessagePlanner.Call] = []
        var called: [String] = []
        for _ in 0..<20_000 where !queue.isEmpty {
            switch Int.random(in: 0..<10, using: &random) {
            // A new leader, or a broken connection.
            case 0: planner = MessagePlanner()
            case 1, 2:
                let count = planner.capacity(of: world.function, in: world.state)
                receive(queue.shuffled(using: &random).prefix(count).map { Self.message($0) })
            case 3: proposed = Array((proposed + calls).suffix(8))
            case 4, 5:
                guard let call = proposed.randomElement(using: &random), commit(call) else { continue }
                called += call.inputs.map(\.name)
            case 6, 7:
                for receipt in receipts() {
                    #expect(called.contains { Self.message($0).receipt == receipt })
                    if Bool.random(using: &random) { queue.removeAll { Self.message($0).receipt == receipt } }
                }
            default: world.runNext()
            }
        }
        #expect(queue == [])
        #expect(called.sorted() == all.sorted())
    }

    @Test mutating func `Only the same ID with the same body is a duplicate`() {
        let first = Self.message("a")
        receive([first, first, Self.message("a", "eQ=="), Self.message(""), Self.message(""), Self.message("../b")])
        let names = calls.flatMap(\.inputs).map(\.name)
        #expect(names.first == "a")
        #expect(Set(names).count == 5)
        #expect(names.count == 5)
        #expect(!names.contains { $0.contains("/") })
        for call in calls { commit(call) }
        #expect(receipts().count == 6)
    }

    @Test mutating func `An ID that equals the name of another result gets a name of its own`() throws {
        receive([Self.message("a"), Self.message("a", "eQ==")])
        let taken = try #require(calls.last?.inputs.first?.name)
        receive([Self.message(taken)])
        #expect(Set(calls.flatMap(\.inputs).map(\.name)).count == 3)
    }

    @Test mutating func `Messages are remembered when the queue changes`() throws {
        var job = FunctionWorld.specification()
        for (url, wanted) in [("amqp://broker:5672/q", 1), ("amqp://broker/q", 0)] {
            job.files.trigger = FunctionTrigger(.queue(try #require(QueueLocation(text: url))))
            #expect(world.apply(job) == nil)
            planner = MessagePlanner()
            receive([Self.message("a")])
            #expect(calls.count == wanted)
            for call in calls { commit(call) }
        }
    }

    @Test mutating func `No message is taken without a free slot, and none is acknowledged after a refusal`() {
        #expect(planner.capacity(of: world.function, in: world.state) == 4)
        receive(["a", "b", "c"].map { Self.message($0) })
        commit(calls[0])
        world.control(.hold)
        commit(calls[0])
        #expect(receipts() == ["receipt of a"])
        world.control(.release)
        #expect(planner.capacity(of: world.function, in: world.state) == 0)
        for call in calls { commit(call) }
        #expect(receipts().count == 2)
        #expect(planner.capacity(of: world.function, in: world.state) == 1)
    }

    @Test mutating func `A batch of large messages is split, so that no call is larger than the largest message`() {
        world = FunctionWorld { $0.batchFiles = 10 }
        receive((0..<10).map { Self.message("m\($0)", String(repeating: "eHh4", count: QueueLocation.bodyLimit / 12)) })
        #expect(calls.map(\.inputs.count) == [4, 4, 2])
    }

    @Test mutating func `A failed message is kept when the trigger changes`() {
        receive([Self.message("a")])
        commit(calls[0])
        world.runNext(exitCode: 1)
        #expect(world.apply(FunctionWorld.specification(from: "/other")) == nil)
        let kept = world.state.callsForRetry(of: FunctionWorld.id)
        #expect(kept.map(\.specification.files.call?.inputs.first?.content) == ["eA=="])
    }

    @Test mutating func `A discarded message stays in the trash for seven days`() throws {
        world.state.version = 12
        receive([Self.message("a")])
        commit(calls[0])
        world.runNext(exitCode: 1)
        let call = try #require(world.state.callsForRetry(of: FunctionWorld.id).first)
        world.settleFailed(retries: false)
        let item = try #require(world.state.trash.items.first)
        #expect(world.state.callsForRetry(of: FunctionWorld.id).isEmpty)
        _ = world.state.apply(.job(.prune(time: item.expires - .seconds(1))))
        var expired = world.state

        let restore = TrashCommand.restoreFromTrash(
            item: item.number,
            name: nil,
            by: FunctionWorld.owner,
            isAdministrator: false,
            time: world.now
        )
        #expect(world.state.apply(.trash(restore)).refusal == nil)
        let kept = world.state.callsForRetry(of: FunctionWorld.id)
        #expect(kept.map(\.specification.files.call?.inputs.first?.content) == ["eA=="])

        _ = expired.apply(.trash(.expireTrash(time: item.expires)))
        #expect(expired.job(call.id)?.call?.phase == .closed)
    }

    @Test func `A clock that has gone back does not make a new message count as handled`() throws {
        var handled = HandledObjects()
        for number in 0..<20 {
            let key = try #require(handled.newKey(ofMessage: "\(number)", version: "", at: world.now))
            handled.insert(key, limit: 10)
        }
        let key = try #require(handled.newKey(ofMessage: "new", version: "", at: .epoch))
        #expect(handled.hasWatermark)
        #expect(!handled.contains(key))
    }
}
