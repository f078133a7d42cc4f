import ClusterModel
import LinuxSystem
import ResourceSamples
import Testing

@testable import GPU

/// The driver's state machine for the processes 2 and 3; process 1 does not use CUDA.
private actor SimulatedDriver: CUDADriver {
    private(set) var states: [Int32: CUDAProcessState] = [2: .running, 3: .running]
    private(set) var calls: [String] = []
    private var untilFault: Int
    private let faultTakesEffect: Bool

    init(faultAt call: Int = -1, takesEffect: Bool = false) { (untilFault, faultTakesEffect) = (call, takesEffect) }

    func ruin(_ process: Int32) { states[process] = .failed }

    func call(_ request: CUDARequest, within timeout: Duration) throws -> CUDAProcessState? {
        switch request {
        case .inspect(let process): return states[process]
        case .lock(let process, _): try change("lock", process, from: .running, to: .locked)
        case .checkpoint(let process): try change("checkpoint", process, from: .locked, to: .checkpointed)
        case .restore(let process, _): try change("restore", process, from: .checkpointed, to: .locked)
        case .unlock(let process): try change("unlock", process, from: .locked, to: .running)
        default: break
        }
        return nil
    }

    private func change(_ name: String, _ process: Int32, from: CUDAProcessState, to: CUDAProcessState) throws {
        #expect(states[process] == from)
        calls.append("\(name) \(process)")
        defer { untilFault -= 1 }
        if untilFault != 0 || faultTakesEffect { states[process] = to }
        if untilFault == 0 { throw CUDAError("no answer") }
    }

    nonisolated func take(to goal: GPUTransition.Goal, members: [Int32] = [1, 2, 3]) async throws {
        let transition = GPUTransition([3, 1, 2], to: goal, timeouts: GPUTimeouts(call: .seconds(1), memory: .zero))
        try await perform(transition, isMember: { members.contains($0) })
    }
}

@Suite struct GPUCheckpointTests {
    @Test(
        arguments: [
            ([1, 2, 3], "lock 2,lock 3,checkpoint 2,checkpoint 3,restore 2,restore 3,unlock 2,unlock 3"),
            ([1, 3], "lock 3,checkpoint 3,restore 3,unlock 3"),
        ] as [([Int32], String)]
    )
    func `Each phase covers all CUDA processes of the job before the next`(members: [Int32], calls: String) async throws
    {
        let driver = SimulatedDriver()
        try await driver.take(to: .suspended, members: members)
        try await driver.take(to: .running(devices: [:]), members: members)
        #expect(await driver.calls.joined(separator: ",") == calls)
    }

    @Test(arguments: 0..<8, [false, true])
    func `Resuming recovers from a fault at any call`(call: Int, takesEffect: Bool) async throws {
        let driver = SimulatedDriver(faultAt: call, takesEffect: takesEffect)
        await #expect(throws: CUDAError.self) {
            try await driver.take(to: .suspended)
            try await driver.take(to: .running(devices: [:]))
        }
        try await driver.take(to: .running(devices: [:]))
        #expect(await driver.states == [2: .running, 3: .running])
    }

    @Test func `No process resumes beside one that has failed`() async throws {
        let driver = SimulatedDriver()
        try await driver.take(to: .suspended)
        await driver.ruin(3)
        await #expect(throws: CUDAError.self) { try await driver.take(to: .running(devices: [:])) }
        #expect(await driver.states[2] == .checkpointed)
    }

    @Test func `A restore needs the same models and driver, and free memory`() {
        func gpu(_ uuid: String, _ model: String = "H100", used: Int64 = 0, by process: Int32 = 7) -> DeviceSample {
            var sample = DeviceSample(vendor: .nvidia, index: 0, uuid: uuid, name: model, memoryTotal: .gibibytes(80))
            sample.memoryUsed = .gibibytes(used)
            sample.processes = [DeviceSample.Process(id: process, memory: sample.memoryUsed)]
            return sample
        }
        let snapshot = GPUSnapshot(of: [7], on: [gpu("a", used: 50), gpu("b")], driver: "580")
        let cases: [([DeviceSample], String, [String: String]?)] = [
            ([gpu("b"), gpu("a")], "580", [:]),
            ([gpu("b"), gpu("c")], "580", ["a": "c", "b": "b"]),
            ([gpu("a", used: 30, by: 8), gpu("b")], "580", [:]),
            ([gpu("a", used: 31, by: 8), gpu("b")], "580", nil),
            ([gpu("a", used: 31), gpu("b")], "580", [:]),
            ([gpu("a"), gpu("c", "A100")], "580", nil),
            ([gpu("a"), gpu("b")], "590", nil),
        ]
        for (samples, driver, wanted) in cases {
            let mapping = try? snapshot.mapping(onto: samples, driver: driver, processes: [7])
            #expect(mapping == wanted)
        }
    }

    @Test(arguments: [("exec tail -f /dev/null", 20, "did not return"), ("read line", 60_000, "ended during")])
    func `A helper that hangs or dies is an error, and is gone`(
        script: String,
        milliseconds: Int,
        words: String
    ) async throws {
        let helper = try CUDAHelper(ProgramCommand("/bin/sh", ["-c", script]))
        let error = await #expect(throws: CUDAError.self) {
            try await helper.call(.initialize, within: .milliseconds(milliseconds))
        }
        #expect(error?.description.contains(words) == true)
        #expect(try await CUDAHelper.waitForExit(of: helper.process, within: .seconds(60)))
    }
}
