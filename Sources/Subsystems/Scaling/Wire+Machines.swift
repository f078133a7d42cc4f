import AgentConfiguration
import ClusterModel
import ClusterState
import ControlMessages
import Placement
import SwiftProtobuf
import Transport

// MARK: Requests

extension ClassSettings {
    /// The default currency for pilots, which are agents that run as jobs of a batch system.
    static let coreHours = "core-h"

    /// Applies the fields that a request sets; the state machine validates their ranges.
    func updated(by request: WireScaleSetRequest) throws -> ClassSettings {
        var new = self
        let wire = request.settings
        // Clamp numbers so that their conversion cannot trap; 9e9 s is near the limit of 64-bit nanoseconds.
        func bounded(_ number: Double) -> Double { number.isNaN ? 1e15 : min(max(number, -1), 1e15) }
        func time(_ seconds: Double) -> Duration { .seconds(min(bounded(seconds), 9e9)) }
        func bytes(_ count: Double) -> ByteCount { ByteCount(rawValue: Int64(bounded(count))) }
        if wire.hasProvider { new.provider = wire.provider }
        if wire.hasSite { new.site = SiteID(rawValue: wire.site) }
        if !wire.via.isEmpty { new.via = Set(wire.via).sorted().map { NodeID(rawValue: $0) } }
        new.options = try options.setting(wire.options, removing: request.removeOptions, called: "option")
        new.labels = try labels.setting(wire.labels, removing: request.removeLabels, called: "label")
        if wire.hasVcpus { new.vcpus = VCPUCount(wire.vcpus) }
        if wire.hasMemoryBytes { new.memory = bytes(wire.memoryBytes) }
        if wire.hasGpus { new.gpus = Int(wire.gpus) }
        if wire.hasGpuModel { new.gpuKind.model = wire.gpuModel.isEmpty ? nil : wire.gpuModel }
        if wire.hasGpuMemoryBytes { new.gpuKind.memory = wire.gpuMemoryBytes < 0 ? nil : bytes(wire.gpuMemoryBytes) }
        if !wire.nodes.isEmpty {
            new.nodes = wire.nodes.map { NodeID(rawValue: $0) }
            new.suspends = true
            if maximum == nodes.count { new.maximum = new.nodes.count }
        }
        if wire.hasMinimum { new.minimum = Int(wire.minimum) }
        if wire.hasMaximum { new.maximum = Int(wire.maximum) }
        if wire.hasSpare { new.spare = Int(wire.spare) }
        if wire.hasSpareVcpus { new.spareVCPUs = VCPUCount(wire.spareVcpus) }
        if wire.hasIdleSeconds { new.idle = wire.idleSeconds < 0 ? nil : time(wire.idleSeconds) }
        if wire.hasBootSeconds { new.boot = time(wire.bootSeconds) }
        if wire.hasSuspends { new.suspends = wire.suspends }
        if wire.hasIsExternal { new.isExternal = wire.isExternal ? true : nil }
        if wire.hasIsGateway { new.isGateway = wire.isGateway ? true : nil }
        if wire.hasBootLimitSeconds { new.bootLimit = wire.bootLimitSeconds < 0 ? nil : time(wire.bootLimitSeconds) }
        if wire.hasShutdownLimitSeconds { new.shutdownLimit = time(wire.shutdownLimitSeconds) }
        if wire.hasPauseSeconds { new.pause = time(wire.pauseSeconds) }
        if wire.hasTimeLimitSeconds {
            new.timeLimit = wire.timeLimitSeconds < 0 ? nil : time(wire.timeLimitSeconds)
        }
        if wire.hasDrainTimeSeconds {
            new.drainTime = wire.drainTimeSeconds < 0 ? nil : time(wire.drainTimeSeconds)
        }
        if new.timeLimit != nil, !wire.hasPrice, currency == Self.coreHours || timeLimit == nil && price == 0 {
            new.price = new.vcpus.rawValue.rounded(.up)
            new.currency = Self.coreHours
        }
        if wire.hasPrice {
            new.price = wire.price
            new.currency = currency == Self.coreHours ? "" : currency
        }
        if wire.hasCurrency { new.currency = wire.currency }
        if wire.hasDayBudget { new.dayBudget = wire.dayBudget < 0 ? nil : wire.dayBudget }
        if wire.hasMonthBudget { new.monthBudget = wire.monthBudget < 0 ? nil : wire.monthBudget }
        if wire.hasCertificateLifeSeconds { new.certificateLife = time(wire.certificateLifeSeconds) }
        if !wire.join.isEmpty { new.join = try wire.join.filter { !$0.isEmpty }.map(Self.address) }
        return new
    }

    private static func address(_ text: String) throws -> String {
        do { return try PeerAddress(text).text() } catch { throw RPCFailure(.invalid, "--join: \(error)") }
    }
}

// MARK: Replies

extension WireScaleReply {
    init(_ state: ClusterState, showsOptions: (ClassSettings) -> Bool, at time: Timestamp) {
        self.init()
        let table = state.machines
        let spent = state.spendings(at: time)
        let external = ExternalStatus(in: state, now: time)
        for settings in table.classes {
            var wire = settings.wire
            wire.startBlocker = external.startBlockers[settings.name] ?? ""
            if showsOptions(settings) { wire.options = settings.options.byKey }
            wire.timedBootSeconds = table.histories[settings.name]?.boot ?? 0
            wire.timedWakeSeconds = table.histories[settings.name]?.wake ?? 0
            (wire.spentToday, wire.spentThisMonth) = spent[settings.name] ?? (0, 0)
            classes.append(wire)
            for name in table.machineNames(of: settings) {
                let record = table.record(name, of: settings, at: .epoch)
                let isHeld = record.isClaimed(in: settings)
                guard record.power != .off || record.manualOverride != nil || isHeld || !settings.nodes.isEmpty else {
                    continue
                }
                var machine = WireMachine()
                machine.name = name.rawValue
                machine.className = settings.name
                machine.power = record.power.rawValue
                machine.sinceUnixSeconds = (record.drained ?? record.since).seconds
                machine.reason = record.reason
                machine.jobCount = UInt32(state.jobsLeft(on: name).count)
                machine.byHand = record.manualOverride?.rawValue ?? ""
                machine.isHeld = isHeld
                machine.drainReason = external.drainReasons[name] ?? ""
                if record.power == .on || record.power == .draining, let end = state.node(name)?.allocationEnd {
                    machine.allocationEndUnixSeconds = end.seconds
                }
                machines.append(machine)
            }
        }
    }
}

extension ClassSettings {
    fileprivate var wire: WireMachineClass {
        var wire = WireMachineClass()
        wire.name = name
        wire.provider = provider
        wire.via = via.map(\.rawValue)
        wire.site = site.rawValue
        wire.labels = labels.byKey
        wire.nodes = nodes.map(\.rawValue)
        wire.join = join
        wire.vcpus = vcpus.rawValue
        wire.memoryBytes = Double(memory.rawValue)
        wire.gpus = UInt32(gpus)
        wire.minimum = UInt32(minimum)
        wire.maximum = UInt32(maximum)
        wire.spare = UInt32(spare)
        wire.spareVcpus = spareVCPUs.rawValue
        wire.suspends = suspends
        wire.isPaused = isPaused
        wire.bootSeconds = boot.inSeconds
        wire.bootLimitSeconds = effectiveBootTimeout.inSeconds
        wire.shutdownLimitSeconds = shutdownLimit.inSeconds
        wire.pauseSeconds = pause.inSeconds
        wire.price = price
        wire.currency = currency
        wire.certificateLifeSeconds = certificateLife.inSeconds
        if let isExternal { wire.isExternal = isExternal }
        if let isGateway { wire.isGateway = isGateway }
        if let model = gpuKind.model { wire.gpuModel = model }
        if let bytes = gpuKind.memory { wire.gpuMemoryBytes = Double(bytes.rawValue) }
        if let idle { wire.idleSeconds = idle.inSeconds }
        if let timeLimit { wire.timeLimitSeconds = timeLimit.inSeconds }
        if let effectiveDrainTime { wire.drainTimeSeconds = effectiveDrainTime.inSeconds }
        if let dayBudget { wire.dayBudget = dayBudget }
        if let monthBudget { wire.monthBudget = monthBudget }
        return wire
    }
}
