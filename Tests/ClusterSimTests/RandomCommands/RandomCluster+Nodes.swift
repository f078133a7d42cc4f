import ClusterState
import JobModel
import Placement

// Nodes and machines that join, fail and return.
extension RandomCluster {
    var anyNode: NodeID { dice.pick(state.nodes).node }

    func register(_ node: NodeID) throws {
        let known = state.node(node).flatMap { $0.state == .left ? nil : $0 }
        let settings = state.machines.settings(of: node)
        let member = known?.member ?? state.nextMember
        let site = known?.site ?? settings?.site ?? SiteID(rawValue: member == 3 ? "south" : "north")
        var registration = NodeRegistration(
            node: node,
            member: member,
            site: site,
            address: "192.0.2.\(member):7420",
            vcpus: settings?.vcpus ?? dice.value(dice.pick([2, 8]), or: 0.01, 4096),
            memory: settings?.memory ?? dice.value(.gibibytes(8), or: .mebibytes(1), .bytes(1 << 50)),
            deviceCount: 2,
            labels: [
                NodeRecord.issuerLabel, NodeRecord.ingressLabel, NodeRecord.label(provider: "fake"),
                NodeRecord.label(containerLimit: 5),
            ]
                + (settings?.timeLimit.map { [NodeRecord.label(allocationEnd: now + $0)] } ?? []),
            speaks: agentVersion,
            time: now
        )
        registration.gpuDevices = GPUDevice.planned(2, of: GPUKind(model: "A", memory: .gibibytes(16)))
        try propose(.node(.registerNode(registration)))
        silent.remove(node)
        guard let address = IPAddress("192.0.2.\(member)") else { return }
        var report = NetworkReport(node: node, site: site, underlay: address)
        report.isReady = true
        try propose(.network(.reportNetwork(report)), from: node)
    }

    /// The first node stays, as a cluster needs a leader.
    func changeNodes() throws {
        if dice.oneIn(20), let node = dice.pickIfAny(state.nodes.map(\.node).filter { $0 != permanentNodes[0] }) {
            silent.insert(node)
        }
        for node in silent.sorted() where dice.oneIn(3) {
            silent.remove(node)
            if dice.oneIn(2) { try propose(.node(.nodeLost(node: node, reason: "silent", time: now))) }
        }
        for node in permanentNodes where dice.oneIn(8) {
            if state.node(node)?.state != .active { try register(node) }
            if state.node(node)?.isCordoned == true { try propose(.node(.undrain(node: node, by: admin, time: now))) }
        }
    }

    func nodeCommand() -> NodeCommand {
        let node = anyNode
        return switch dice.below(6) {
        case 0 where node != permanentNodes[0]: .nodeLost(node: node, reason: "silent", time: now)
        case 1 where node != permanentNodes[0]:
            .nodeLeft(
                NodeDeparture(node: node, by: dice.pick([admin, nil]), abandonsCheckpoints: dice.oneIn(2), time: now)
            )
        case 2: .cordon(node: node, by: admin, time: now)
        case 3, 4: .drain(node: node, restartsJobs: dice.oneIn(2), by: admin, time: now)
        default: .undrain(node: node, by: admin, time: now)
        }
    }

    func machineCommand() -> MachineCommand {
        switch dice.below(isAutoscaled ? 8 : 4) {
        case 0: return .removeClass(dice.name, by: admin, time: now)
        case 1: return .reclaim(anyNode, time: now)
        case 2, 3:
            let verb = dice.pick([ScaleVerb.start, .stop, .pause, .resume])
            return .scale(
                verb,
                name: dice.pick(["", "a", "a-1"]),
                count: dice.value(1, or: 0, .max),
                by: admin,
                time: now
            )
        default:
            let week = 7 * 86400
            var settings = ClassSettings(name: dice.name, site: dice.site)
            settings.provider = "fake"
            settings.via = [permanentNodes[0]]
            settings.vcpus = dice.value(4, or: 0.1, 65536)
            settings.memory = dice.value(.gibibytes(8), or: .mebibytes(1), .bytes(1 << 50))
            settings.gpus = dice.value(2, or: 0, 64)
            settings.maximum = dice.below(3)
            settings.minimum = dice.below(2)
            settings.spareVCPUs = dice.value(0, or: 1e6)
            settings.boot = .seconds(dice.value(10, or: 1, week))
            settings.idle = .seconds(dice.value(10, or: 0, week))
            settings.price = dice.value(1, or: 0, 1e-300, 1e9)
            settings.dayBudget = dice.value(nil, or: 0, 1e9)
            settings.suspends = dice.oneIn(4)
            if dice.oneIn(4) { settings.timeLimit = .seconds(dice.value(200, or: 20, 52 * week)) }
            return .setClass(settings, cluster: ClusterID(rawValue: "c"), draw: "0", by: admin, time: now)
        }
    }

    func runProvider() throws {
        for machine in state.machines.all where dice.oneIn(2) {
            let step = MachinePhaseID(machine)
            switch machine.power {
            case .booting where dice.oneIn(5):
                leader.machines.reports[step] = dice.pick([.refused("quota"), .failed("no host")])
            case .booting:
                try propose(.machine(.enrol(machine.name, token: machine.token, key: machine.token, time: now)))
                try register(machine.name)
            case .draining where state.jobsLeft(on: machine.name).isEmpty:
                leader.machines.reports[step] = .outputEvacuated(keeper: permanentNodes[0])
            case .stopping:
                try propose(.node(.nodeLost(node: machine.name, reason: "stopped", time: now)))
                leader.machines.reports[step] = machine.suspends ? .suspended : .gone
            default: break
            }
        }
    }
}
