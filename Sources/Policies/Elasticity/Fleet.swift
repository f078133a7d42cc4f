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
    var records: [ClassRecord] = []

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
                Machine(name: $0, classIndex: classIndex, power: classes[classIndex].wake == nil ? .off : .suspended)
            }
        }
        records = zip(classes, ranges).map { ClassRecord($0, machines: $1, now: now) }
    }

    /// Loads the stored history of a class.
    package mutating func restore(_ history: ClassHistory, of classIndex: Int) { records[classIndex].restore(history) }

    /// Loads a machine's stored state; call it before any other change to the fleet.
    package mutating func restore(
        _ record: MachineRecord,
        as number: Int,
        lastUsed: Double,
        isScaleDownDisabled: Bool,
        isScaleUpDisabled: Bool
    ) {
        records[machines[number].classIndex].count(record.power)
        records[machines[number].classIndex].scaleUpDisabledCount += isScaleUpDisabled ? 1 : 0
        machines[number].power = record.power
        machines[number].since = record.since.seconds
        machines[number].suspends = record.suspends
        machines[number].lastUsed = lastUsed
        machines[number].isScaleDownDisabled = isScaleDownDisabled
        machines[number].isScaleUpDisabled = isScaleUpDisabled
    }

    /// Saves a class's measured boot times, backoff and spending up to `now`.
    package func write(_ classIndex: Int, into history: inout ClassHistory, now: Double) {
        var record = records[classIndex]
        record.charge(price: classes[classIndex].price, until: now)
        record.write(into: &history)
    }

    /// The indices of a class's machines.
    package func machines(of classIndex: Int) -> Range<Int> { records[classIndex].machines }

    /// The recommended seconds between reconcile passes; in a large fleet, each pass handles a larger batch of events.
    package var passInterval: Double { max(1, Double(machines.count) / 500) }

    /// Whether a class is in backoff after a failure, and so starts no machines.
    package func isBackingOff(_ classIndex: Int, now: Double) -> Bool { records[classIndex].backoffUntil > now }

    /// When the backoff of a class ends.
    package func backoffEnd(of classIndex: Int) -> Double { records[classIndex].backoffUntil }

    /// Marks a machine as on, whether or not the fleet requested it.
    package mutating func adopt(_ machine: Int, now: Double) {
        change(machine, to: .on, now: now)
        machines[machine].lastUsed = now
    }

    /// Records that a job has started on a machine, or has ended if `count` is -1.
    package mutating func hold(_ size: ResourceVector, count: Int = 1, on machine: Int, now: Double) {
        let classIndex = machines[machine].classIndex
        records[classIndex].heldMilliCPUs += Int64(count) * min(size.milliCPUs, classes[classIndex].capacity.milliCPUs)
        machines[machine].jobCount += count
        machines[machine].lastUsed = now
    }

    /// Restarts a machine's idle timeout, because a job depends on the machine.
    package mutating func markNeeded(_ machine: Int, now: Double) { machines[machine].lastUsed = now }

    /// Applies an event, and returns the order that it causes, if any.
    ///
    /// Late and duplicate events are ignored.
    package mutating func receive(_ event: Machine.Event, of number: Int, now: Double) -> Order? {
        let machine = machines[number]
        let classIndex = machine.classIndex
        let pause = classes[machine.classIndex].pause
        switch (event, machine.power) {
        case (.joined, .booting):
            // Cap the sample at the boot timeout. A longer time only means that there was no leader to observe the
            // join.
            let seconds = min(now - machine.since, classes[classIndex].effectiveBootLimit)
            records[classIndex].recordBootTime(seconds, wasSuspended: machine.suspends)
            adopt(number, now: now)
        case (.refused, .booting):
            records[classIndex].fail(isFlap: false, since: machine.since, pause: pause, now: now)
            change(number, to: machine.suspends ? .suspended : .off, now: now)
        case (.failed, .booting):
            records[classIndex].fail(isFlap: false, since: machine.since, pause: pause, now: now)
            return destroy(number, because: .failed, now: now)
        case (.lost, .on), (.lost, .draining):
            if now - machine.since < ClassRecord.flapWindow {
                records[classIndex].fail(isFlap: true, since: machine.since, pause: pause, now: now)
            } else {
                records[classIndex].flapCount = 0
            }
            return destroy(number, because: .lost, now: now)
        case (.stopped, .stopping): change(number, to: machine.suspends ? .suspended : .off, now: now)
        default: break
        }
        return nil
    }

    /// Starts a machine that is off or suspended.
    package mutating func start(_ machine: Int, because reason: Order.Reason, now: Double) -> Order {
        precondition(!machines[machine].power.isPaid, "\(machines[machine]) cannot be started")
        machines[machine].suspends = machines[machine].power == .suspended
        change(machine, to: .booting, now: now)
        return Order(machine: machine, action: machines[machine].suspends ? .wake : .start, reason: reason)
    }

    /// Suspends or destroys an idle machine, as its class specifies.
    package mutating func stop(_ machine: Int, because reason: Order.Reason, now: Double) -> Order {
        precondition(machines[machine].jobCount == 0, "\(machines[machine]) has jobs")
        let classIndex = machines[machine].classIndex
        records[classIndex].flapCount = 0
        return end(machine, suspends: classes[classIndex].wake != nil, because: reason, now: now)
    }

    /// Destroys machines that have not joined in time, and repeats stop orders that have timed out.
    package mutating func enforceLimits(_ plan: inout Plan, now: Double) {
        guard records.contains(where: { $0.transitioningCount > 0 }) else { return }
        for number in machines.indices where machines[number].power == .booting || machines[number].power == .stopping {
            let machine = machines[number]
            let settings = classes[machines[number].classIndex]
            let limit = machine.power == .booting ? settings.effectiveBootLimit : settings.shutdownLimit
            if now < machine.since + limit {
                plan.deadline = min(plan.deadline, machine.since + limit)
                continue
            }
            if machine.power == .booting {
                records[machine.classIndex].fail(isFlap: false, since: machine.since, pause: settings.pause, now: now)
                plan.orders.append(destroy(number, because: .notJoined(limit), now: now))
            } else {
                plan.orders.append(end(number, suspends: machine.suspends, because: .notStopped(limit), now: now))
            }
        }
    }

    /// The expected seconds from starting or waking a machine until it takes jobs.
    package func startupTime(of classIndex: Int, isSuspended: Bool) -> Double {
        isSuspended ? records[classIndex].wake : records[classIndex].boot
    }

    /// Destroys a machine even if its class normally suspends machines, because a failed machine would resume broken.
    package mutating func destroy(_ machine: Int, because reason: Order.Reason, now: Double) -> Order {
        end(machine, suspends: false, because: reason, now: now)
    }

    private mutating func end(_ machine: Int, suspends: Bool, because reason: Order.Reason, now: Double) -> Order {
        machines[machine].suspends = suspends
        change(machine, to: .stopping, now: now)
        return Order(machine: machine, action: suspends ? .suspend : .destroy, reason: reason)
    }

    /// Sets a machine's power state, and updates the counts and spending of its class.
    package mutating func change(_ machine: Int, to power: PowerState, now: Double) {
        let classIndex = machines[machine].classIndex
        records[classIndex].charge(price: classes[classIndex].price, until: now)
        records[classIndex].count(machines[machine].power, times: -1)
        records[classIndex].count(power)
        machines[machine].power = power
        machines[machine].since = now
    }
}
