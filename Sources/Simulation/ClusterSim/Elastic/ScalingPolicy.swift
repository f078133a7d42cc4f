import Elasticity
import MachineRules
import Queueing

/// The autoscaling policy of a replay.
package enum ScalingPolicy: String, Sendable, CaseIterable {
    /// Godwit's policy.
    case godwit
    /// The policy of the systems in ``PublishedRun``, which start machines only for jobs that have waited 5 s.
    case reactive
    /// Like `reactive`, through an orchestrator that starts one machine at a time.
    case serial
    /// Every machine is always on.
    case fixed

    /// The classes as they are under this policy.
    func applied(to classes: [SimulatedClass]) -> [SimulatedClass] {
        var classes = classes
        for classIndex in classes.indices where self == .fixed {
            classes[classIndex].settings.minimum = min(classes[classIndex].settings.maximum, classes[classIndex].quota)
        }
        return classes
    }
}

/// The policy of the systems in ``PublishedRun``, with their default timeouts.
///
/// It supports neither spare machines nor budgets.
struct ReactivePolicy {
    /// Seconds that a job waits before a machine is started.
    static var threshold: Double { 5 }
    /// The cooldown after starting a machine, in seconds, during which no machine is stopped.
    static var coolDown: Double { 300 }
    /// The default idle timeout in seconds.
    static var idleTimeout: Double { 1200 }

    let isSerial: Bool
    private var lastOrder = -Double.infinity
    private var waitingSince: Double?

    init(isSerial: Bool) { self.isSerial = isSerial }

    mutating func reconcile(at demand: Demand, _ fleet: inout Fleet, now: Double) -> FleetPlan {
        var plan = FleetPlan()
        fleet.enforceTimeouts(&plan, now: now)
        waitingSince = demand.queue.waitingCount > 0 ? waitingSince ?? now : nil
        var booting = fleet.machines.indices.filter { fleet.machines[$0].power == .booting }
        for machine in machinesToStart(demand, fleet, booting: booting, now: now) where !isSerial || booting.isEmpty {
            plan.orders.append(fleet.start(machine, because: .asked, now: now))
            booting.append(machine)
            lastOrder = now
        }
        let coolDownEnd = lastOrder + Self.coolDown
        for (classIndex, settings) in fleet.classes.enumerated() {
            var count = fleet.machines(of: classIndex).count { fleet.machines[$0].power == .on }
            for machine in fleet.machines(of: classIndex).reversed() where count > settings.minimum {
                guard fleet.machines[machine].power == .on, fleet.machines[machine].jobCount == 0 else { continue }
                let since = fleet.machines[machine].lastUsed
                let end = max(coolDownEnd, since + (settings.idleTimeout ?? Self.idleTimeout))
                if end > now {
                    plan.nextPassTime = min(plan.nextPassTime, end)
                } else {
                    plan.orders.append(fleet.stop(machine, because: .idle(now - since), now: now))
                    count -= 1
                }
            }
        }
        if let waitingSince {
            let due = waitingSince + Self.threshold
            plan.nextPassTime = min(plan.nextPassTime, due > now ? due : now + 60)
        }
        if !plan.orders.isEmpty { plan.nextPassTime = min(plan.nextPassTime, now + 60) }
        return plan
    }

    /// The machines to start, either to reach a class's minimum or for jobs that the booting machines cannot take.
    private func machinesToStart(_ demand: Demand, _ fleet: Fleet, booting: [Int], now: Double) -> [Int] {
        var free = [Int]()
        var found = Set<Int>()
        for (classIndex, settings) in fleet.classes.enumerated() where !fleet.isBackingOff(classIndex, now: now) {
            let unpaid = fleet.machines(of: classIndex).filter { !fleet.machines[$0].power.isBilled }
            found.formUnion(unpaid.prefix(max(0, settings.minimum - (settings.maximum - unpaid.count))))
            free += unpaid
        }
        guard let waitingSince, now >= waitingSince + Self.threshold, !free.isEmpty else { return found.sorted() }
        var simulator = QueueSimulator(demand.queue, now: now)
        for (machines, isNew) in [(booting, false), (free, true)] {
            for machine in machines {
                simulator.queue.openNode(machine, to: demand.pools[fleet.machines[machine].classIndex])
            }
            simulator.schedulePass(at: now)
            let nodes = (simulator.step() ?? []).map(\.node)
            if isNew { found.formUnion(Set(nodes).intersection(free)) }
        }
        return found.sorted()
    }
}
