import ClusterModel
import GPU
import ResourceSamples
import Testing

@Suite struct GPUHealthTests {
    private enum Outcome { case healthy, keepsJobs, failed }
    private typealias Step = (second: Double, xid: UInt64?, recovery: DeviceSample.Recovery?, outcome: Outcome)

    private let card = DeviceSample(vendor: .nvidia, index: 0, uuid: "GPU-a", name: "card")

    private func outcomes(_ health: GPUHealth, at now: Timestamp = .epoch) -> [Outcome] {
        health.devices.map { device in
            guard let fault = health.fault(of: device, at: now) else { return .healthy }
            return fault.keepsJobs ? .keepsJobs : .failed
        }
    }

    private func check(_ name: String, _ steps: Step...) {
        var (health, sample) = (GPUHealth(), card)
        for step in steps {
            sample.recovery = step.recovery
            let now = Timestamp(seconds: step.second)
            let errors: [XIDError] = step.xid.map { [XIDError($0, card: 0)] } ?? []
            health.record([sample], errors: errors, at: now, recoveryTime: .seconds(10))
            #expect(outcomes(health, at: now) == [step.outcome], "\(name), at \(step.second) s")
        }
    }

    @Test func `errors quarantine a device until it recovers`() {
        check("harmless", (0, 13, nil, .healthy), (1, 69, nil, .healthy), (2, 63, nil, .healthy))
        check("unlisted", (0, 145, .nothing, .healthy), (1, 145, .drain, .keepsJobs), (2, 145, nil, .failed))
        check("critical", (0, 62, .nothing, .failed), (9, nil, .nothing, .failed), (10, nil, .nothing, .healthy))
        check(
            "a storm",
            (0, 48, nil, .failed),
            (5, 48, nil, .failed),
            (14, nil, nil, .failed),
            (15, nil, nil, .healthy)
        )
        check("again", (0, 48, nil, .failed), (20, 48, nil, .failed), (39, nil, nil, .failed), (40, nil, nil, .healthy))
        check("a day later", (0, 48, nil, .failed), (90000, 48, nil, .failed), (90010, nil, nil, .healthy))
        check("repaired", (0, 48, .reset, .failed), (1, nil, .nothing, .healthy))
        check("not repaired", (0, 79, .reboot, .failed), (90000, nil, .reboot, .failed))
    }

    @Test func `slices fail alone, or with their card`() {
        let slices = (0..<2).map { slot in
            var slice = DeviceSample(vendor: .nvidia, index: 100 + slot, uuid: "MIG-\(slot)", name: "slice")
            slice.slice = .init(card: 0, cardUUID: card.uuid, slot: slot, instance: UInt32(slot))
            return slice
        }
        var health = GPUHealth()
        let errors = [XIDError(48, card: 0, instance: 1), XIDError(48, card: 1)]
        health.record(slices, errors: errors, at: .epoch, recoveryTime: .seconds(10))
        #expect(outcomes(health) == [.healthy, .failed])
        health.record(failure: "It hangs.")
        #expect(outcomes(health) == [.keepsJobs, .failed])
        var lost = card
        lost.uuid = ""
        lost.problem = "It is lost."
        lost.recovery = .reboot
        health.record([lost], errors: [], at: .epoch, recoveryTime: .seconds(10))
        #expect(outcomes(health) == [.failed, .failed])
        #expect(health.devices.map(\.uuid) == slices.map(\.uuid))
    }

    @Test func `a job is charged with its own processes`() {
        let cases: [(process: Double?, device: Double?, isShared: Bool, job: Double?)] = [
            (0.25, 0.9, true, 0.5), (0, 0.9, true, 0), (nil, 0.9, true, nil), (nil, 0, true, 0),
            (nil, 0.9, false, 0.9), (nil, nil, false, nil),
        ]
        for one in cases {
            var device = card
            device.utilization = one.device
            for id: Int32 in 1...3 {
                var process = DeviceSample.Process(id: id, memory: .gibibytes(1))
                process.utilization = one.process
                device.processes.append(process)
            }
            let use = GPUUse(of: [1, 2, 9], on: device, isShared: one.isShared)
            #expect(use.memory == .gibibytes(2) && use.utilization == one.job, "\(one)")
        }
    }
}
