import ClusterModel
package import MachineRules
package import Queueing

/// All machines of all classes, with their power states.
///
/// Times are in seconds. Machines are indexed from 0 in order of their price per vCPU. Their nodes have the same order
/// in the `SchedulingQueue`, so first fit fills the cheapest machines first.
package struct Fleet: Sendable {
    package let classes: [MachineClass]
    package private(set) var machines: [Machine] = []
    var classStates: [MachineClassState] = []

    /// Creates a fleet whose machines are all off, or suspended if their class supports that.
    package init(_ classes: [MachineClass], now: Double) {
        self.classes = classes
        var ranges = classes.map { _ in 0..<0 }
        func price(_ classIndex: Int) -> Double {
            classes[classIndex].price / Double(classes[classIndex].capacity.milliCPUs)
        }
        for classIndex in classes.indices.sorted(by: { (price($0), $0) < (price($1), $1) }) {
            let names =
                classes[classIndex].names
                ?? (0..<classes[classIndex].maximum).map { "\(classes[classIndex].name)-\($0 + 1)" }
            ranges[classIndex] = machines.count..<machines.count + names.count
            machines += names.map {
                Machine(
                    name: $0,
                    classIndex: classIndex,
                    power: classes[classIndex].wakeSeconds == nil ? .off : .suspended
                )
            }
        }
        classStates = zip(classes, ranges).map { MachineClassState($0, machines: $1, now: now) }
    }

    /// Loads the stored history of a class.
    package mutating func restore(_ history: ClassHistory, of classIndex: Int) {
        classStates[classIndex].restore(history)
    }

    /// Loads a machine's stored state; call it before any other change to the fleet.
    package mutating func restore(
        _ record: MachineRecord,
        as number: Int,
        lastUsed: Double,
        isScaleDownDisabled: Bool,
        isScaleUpDisabled: Bool
    ) {
        classStates[machines[number].classIndex].adjustCounts(record.power)
        classStates[machines[number].classIndex].scaleUpDisabledCount += isScaleUpDisabled ? 1 : 0
        machines[number].power = record.power
        machines[number].since = record.since.seconds
        machines[number].suspends = record.suspends
        machines[number].lastUsed = lastUsed
        machines[number].isScaleDownDisabled = isScaleDownDisabled
        machines[number].isScaleUpDisabled = isScaleUpDisabled
    }

    /// Saves a class's measured boot times, backoff and spending up to `now`.
    package func write(_ classIndex: Int, into history: inout ClassHistory, now: Double) {
        var record = classStates[classIndex]
        record.charge(price: classes[classIndex].price, until: now)
        record.write(into: &history)
    }

    /// The indices of a class's machines.
    package func machines(of classIndex: Int) -> Range<Int> { classStates[classIndex].machines }

    /// The recommended seconds between reconcile passes; in a large fleet, each pass handles a larger batch of events.
    package var passInterval: Double { max(1, Double(machines.count) / 500) }

    /// Whether a class is in backoff after a failure, and so starts no machines.
    package func isBackingOff(_ classIndex: Int, now: Double) -> Bool { classStates[classIndex].backoffUntil > now }

    /// When the backoff of a class ends.
    package func backoffEnd(of classIndex: Int) -> Double { classStates[classIndex].backoffUntil }

    /// Marks a machine as on, whether or not the fleet requested it.
    package mutating func adopt(_ machine: Int, now: Double) {
        setPowerState(machine, to: .on, now: now)
        machines[machine].lastUsed = now
    }

    /// Records that a job has started on a machine, or has ended if `count` is -1.
    package mutating func recordAllocation(_ size: ResourceVector, count: Int = 1, on machine: Int, now: Double) {
        let classIndex = machines[machine].classIndex
        classStates[classIndex].allocatedMilliCPUs +=
            Int64(count) * min(size.milliCPUs, classes[classIndex].capacity.milliCPUs)
        machines[machine].jobCount += count
        machines[machine].lastUsed = now
    }

    /// Restarts a machine's idle timeout, because a job depends on the machine.
    package mutating func markNeeded(_ machine: Int, now: Double) { machines[machine].lastUsed = now }

    /// Applies an event, and returns the order that it causes, if any.
    ///
    /// Late and duplicate events are ignored.
    package mutating func receive(_ event: Machine.Event, of number: Int, now: Double) -> ScalingOrder? {
        let machine = machines[number]
        let classIndex = machine.classIndex
        let pause = classes[machine.classIndex].initialBackoff
        switch (event, machine.power) {
        case (.joined, .booting):
            // Cap the sample at the boot timeout. A longer time only means that there was no leader to observe the
            // join.
            let seconds = min(now - machine.since, classes[classIndex].effectiveBootTimeout)
            classStates[classIndex].recordBootTime(seconds, wasSuspended: machine.suspends)
            adopt(number, now: now)
        case (.refused, .booting):
            classStates[classIndex].recordFailure(isFlap: false, since: machine.since, initialBackoff: pause, now: now)
            setPowerState(number, to: machine.suspends ? .suspended : .off, now: now)
        case (.failed, .booting):
            classStates[classIndex].recordFailure(isFlap: false, since: machine.since, initialBackoff: pause, now: now)
            return destroy(number, because: .failed, now: now)
        case (.lost, .on), (.lost, .draining):
            if now - machine.since < MachineClassState.flapWindow {
                classStates[classIndex].recordFailure(
                    isFlap: true,
                    since: machine.since,
                    initialBackoff: pause,
                    now: now
                )
            } else {
                classStates[classIndex].flapCount = 0
            }
            return destroy(number, because: .lost, now: now)
        case (.stopped, .stopping): setPowerState(number, to: machine.suspends ? .suspended : .off, now: now)
        default: break
        }
        return nil
    }

    /// Starts a machine that is off or suspended.
    package mutating func start(_ machine: Int, because reason: ScalingOrder.Reason, now: Double) -> ScalingOrder {
        precondition(!machines[machine].power.isBilled, "\(machines[machine]) cannot be started")
        machines[machine].suspends = machines[machine].power == .suspended
        setPowerState(machine, to: .booting, now: now)
        return ScalingOrder(machine: machine, action: machines[machine].suspends ? .wake : .start, reason: reason)
    }

    /// Suspends or destroys an idle machine, as its class specifies.
    package mutating func stop(_ machine: Int, because reason: ScalingOrder.Reason, now: Double) -> ScalingOrder {
        precondition(machines[machine].jobCount == 0, "\(machines[machine]) has jobs")
        let classIndex = machines[machine].classIndex
        classStates[classIndex].flapCount = 0
        return shutDown(machine, suspends: classes[classIndex].wakeSeconds != nil, because: reason, now: now)
    }

    /// Destroys machines that have not joined in time, and repeats stop orders that have timed out.
    package mutating func enforceTimeouts(_ plan: inout FleetPlan, now: Double) {
        guard classStates.contains(where: { $0.transitioningCount > 0 }) else { return }
        for number in machines.indices where machines[number].power == .booting || machines[number].power == .stopping {
            let machine = machines[number]
            let settings = classes[machines[number].classIndex]
            let limit = machine.power == .booting ? settings.effectiveBootTimeout : settings.shutdownTimeout
            if now < machine.since + limit {
                plan.nextPassTime = min(plan.nextPassTime, machine.since + limit)
                continue
            }
            if machine.power == .booting {
                classStates[machine.classIndex].recordFailure(
                    isFlap: false,
                    since: machine.since,
                    initialBackoff: settings.initialBackoff,
                    now: now
                )
                plan.orders.append(destroy(number, because: .notJoined(limit), now: now))
            } else {
                plan.orders.append(shutDown(number, suspends: machine.suspends, because: .notStopped(limit), now: now))
            }
        }
    }

    /// The expected seconds from starting or waking a machine until it takes jobs.
    package func startupTime(of classIndex: Int, isSuspended: Bool) -> Double {
        classes[classIndex].startDelay
            + (isSuspended ? classStates[classIndex].wakeSeconds : classStates[classIndex].bootSeconds)
    }

    /// Destroys a machine even if its class normally suspends machines, because a failed machine would resume broken.
    package mutating func destroy(_ machine: Int, because reason: ScalingOrder.Reason, now: Double) -> ScalingOrder {
        shutDown(machine, suspends: false, because: reason, now: now)
    }

    private mutating func shutDown(
        _ machine: Int,
        suspends: Bool,
        because reason: ScalingOrder.Reason,
        now: Double
    ) -> ScalingOrder {
        machines[machine].suspends = suspends
        setPowerState(machine, to: .stopping, now: now)
        return ScalingOrder(machine: machine, action: suspends ? .suspend : .destroy, reason: reason)
    }

    /// Sets a machine's power state, and updates the counts and spending of its class.
    package mutating func setPowerState(_ machine: Int, to power: PowerState, now: Double) {
        let classIndex = machines[machine].classIndex
        classStates[classIndex].charge(price: classes[classIndex].price, until: now)
        classStates[classIndex].adjustCounts(machines[machine].power, times: -1)
        classStates[classIndex].adjustCounts(power)
        machines[machine].power = power
        machines[machine].since = now
    }
}
