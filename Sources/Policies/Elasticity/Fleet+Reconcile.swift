import ClusterModel
import MachineRules
import Queueing

// The autoscaler's reconcile pass. It times out stuck machines, enforces budgets, starts machines for jobs that would
// otherwise still wait, and then adjusts each class to its minimum, spare capacity and idle timeout.
//
// A pass never starts a machine above a class's maximum, and never scales down a machine that has a job.
extension Fleet {
    /// The longest time between passes while jobs wait, in seconds, because running jobs may outlast their estimates.
    static var recheckInterval: Double { 60 }
    /// The fraction of a budget at which administrators are warned.
    static var warningFraction: Double { 0.8 }

    /// Decides which machines to start and stop.
    ///
    /// Call it after machine events, after changes to the queue, and at the previous plan's deadline. The fleet assumes
    /// that the orders are executed. The caller closes the queue nodes of machines that are no longer on.
    package mutating func reconcile(at demand: Demand, now: Double) -> FleetPlan {
        var plan = FleetPlan()
        enforceTimeouts(&plan, now: now)
        charge(until: now)
        let startableCounts = classes.indices.map { enforceBudget(of: $0, &plan, now: now) }
        let (chosen, forecast) = forecast(demand, startableCounts: startableCounts, now: now)
        for arrival in chosen {
            let starts = forecast.startsByMachine[arrival.machine] ?? []
            let reason = ScalingOrder.Reason.jobs(
                first: starts[0].entry.id.rawValue,
                count: starts.count,
                ready: arrival.time - now
            )
            plan.orders.append(start(arrival.machine, because: reason, now: now))
        }
        for classIndex in classes.indices where !classes[classIndex].isPaused {
            for number in machines(of: classIndex)
            where classes[classIndex].hasPilots && machines[number].power == .booting {
                if demand.hasJobs(demand.queueNode(of: number, classIndex: classIndex).group) {
                    markNeeded(number, now: now)
                }
            }
            let startableCount = startableCounts[classIndex] - chosen.count { $0.classIndex == classIndex }
            if !isFixedSize(classIndex) {
                adjustSize(classIndex, startableCount: startableCount, forecast, &plan, now: now)
            }
            if isBackingOff(classIndex, now: now) {
                plan.nextPassTime = min(plan.nextPassTime, classStates[classIndex].backoffUntil)
            }
            planBudget(of: classIndex, &plan, now: now)
        }
        if demand.queue.waitingCount > 0 || !plan.orders.isEmpty {
            plan.nextPassTime = min(plan.nextPassTime, now + Self.recheckInterval)
        }
        for (_, time) in demand.upcomingJobs {
            for startupTime in classStates.flatMap({ [$0.bootSeconds, $0.wakeSeconds] })
            where time - passInterval - startupTime > now {
                plan.nextPassTime = min(plan.nextPassTime, time - passInterval - startupTime + passInterval / 2)
            }
        }
        return plan
    }

    /// How many seconds ahead an expected job can affect the current pass.
    package var lookahead: Double {
        2 * (classStates.map { max($0.bootSeconds, $0.wakeSeconds) }.max() ?? 0) + Self.recheckInterval + passInterval
    }

    /// Whether every class is at a fixed size and has no budget, so that a pass has nothing to decide.
    package var isFixedSize: Bool {
        classes.indices.allSatisfy { isFixedSize($0) && classStates[$0].spendings.isEmpty }
    }

    /// Whether all machines of a class are on and its minimum requires them all.
    private func isFixedSize(_ classIndex: Int) -> Bool {
        let count = machines(of: classIndex).count
        return classStates[classIndex].onCount == count && classes[classIndex].minimum >= count
            && classStates[classIndex].scaleUpDisabledCount == 0
    }

    // MARK: Scaling up for jobs

    private func forecast(
        _ demand: Demand,
        startableCounts: [Int],
        now: Double
    ) -> (chosen: [ScaleUpPlanner.PlannedMachine], forecast: ScaleUpPlanner.Forecast) {
        var sources = [ScaleUpPlanner.Source]()
        var booting = [ScaleUpPlanner.PlannedMachine]()
        var horizon = -Double.infinity
        let isWanted = demand.pools.indices.map(demand.hasJobs)
        for classIndex in classes.indices
        where (demand.queueNodes != nil || isWanted[classIndex]) && !isFixedSize(classIndex) {
            let first = sources.count
            for number in machines(of: classIndex) {
                let machine = machines[number]
                let queueNode = demand.queueNode(of: number, classIndex: classIndex)
                guard isWanted[queueNode.group] else { continue }
                if machine.power == .booting {
                    let due = max(readyTime(of: number, now: now), now + passInterval)
                    booting.append(
                        .init(machine: queueNode.node, classIndex: classIndex, group: queueNode.group, time: due)
                    )
                } else if !machine.power.isBilled, !machine.isScaleUpDisabled, startableCounts[classIndex] > 0 {
                    let ready = readyTime(of: number, now: now)
                    let index = sources[first...].firstIndex { $0.group == queueNode.group && $0.readyTime == ready }
                    if index == nil {
                        sources.append(
                            .init(classIndex: classIndex, group: queueNode.group, machines: [], readyTime: ready)
                        )
                    }
                    sources[index ?? sources.count - 1].machines.append(queueNode.node)
                } else if idleDeadline(of: number) <= now {
                    horizon = max(horizon, now + restartTime(of: classIndex))
                }
            }
        }
        // Skip the simulation if no machine can be started and none is due to stop.
        guard !sources.isEmpty || horizon > now else { return ([], .init()) }
        let simulator = makeSimulator(of: demand, now: now)
        horizon = (sources.map(\.readyTime) + booting.map(\.time)).reduce(horizon, max)
        for index in sources.indices where demand.queueNodes != nil { sources[index].machines.sort() }
        let found = ScaleUpPlanner(classes: classes, pools: demand.pools, simulator: simulator, horizon: horizon)
            .choose(from: sources, ranks: demand.ranks, startableCounts: startableCounts, beside: booting)
        return demand.queueNodes.map { renumbered(found, by: $0) } ?? found
    }

    /// Creates a simulator with all waiting and expected jobs, in which only running machines take jobs.
    func makeSimulator(of demand: Demand, now: Double) -> QueueSimulator {
        var simulator = QueueSimulator(demand.queue, now: now)
        for (machine, queueNode) in zip(machines, demand.queueNodes ?? []) where machine.power != .on {
            simulator.queue.closeNode(queueNode.node)
        }
        for backlog in demand.backlogs {
            simulator.addBacklog(backlog.count, like: backlog.entry, allowed: backlog.allowed)
        }
        // Expected jobs arrive one pass interval early, so that their machines are started in time.
        for (entry, time) in demand.upcomingJobs { simulator.scheduleArrival(entry, at: max(now, time - passInterval)) }
        return simulator
    }

    /// Translates the planner's result from queue node indices to machine indices.
    private func renumbered(
        _ found: (chosen: [ScaleUpPlanner.PlannedMachine], forecast: ScaleUpPlanner.Forecast),
        by queueNodes: [Demand.QueueNode]
    ) -> (chosen: [ScaleUpPlanner.PlannedMachine], forecast: ScaleUpPlanner.Forecast) {
        var chosen = found.chosen
        var forecast = ScaleUpPlanner.Forecast()
        for (number, queueNode) in queueNodes.enumerated() {
            forecast.startsByMachine[number] = found.forecast.startsByMachine[queueNode.node]
            forecast.firstUse[number] = found.forecast.firstUse[queueNode.node]
        }
        for index in chosen.indices {
            chosen[index].machine = queueNodes.firstIndex { $0.node == chosen[index].machine } ?? 0
        }
        return (chosen, forecast)
    }

    /// When a booting machine, or one started now, is expected to take jobs.
    ///
    /// The time is in the past if the boot is overdue.
    package func readyTime(of number: Int, now: Double) -> Double {
        let machine = machines[number]
        guard machine.power == .booting else {
            return now + startupTime(of: machine.classIndex, isSuspended: machine.power == .suspended)
        }
        return machine.since + startupTime(of: machine.classIndex, isSuspended: machine.suspends)
    }

    /// Seconds after which a machine that is stopped now could take a job again.
    private func restartTime(of classIndex: Int) -> Double {
        startupTime(of: classIndex, isSuspended: classes[classIndex].wakeSeconds != nil)
    }

    /// When a machine's idle timeout expires, or infinity unless it is on, idle and may be scaled down.
    ///
    /// The default timeout equals the time to restart the machine. By the ski rental rule (Karlin, Manasse, Rudolph and
    /// Sleator), this costs at most twice as much as the best choice in hindsight.
    package func idleDeadline(of number: Int) -> Double {
        guard machines[number].jobCount == 0, !machines[number].isScaleDownDisabled, case .on = machines[number].power
        else {
            return .infinity
        }
        return machines[number].lastUsed + idleTimeout(of: machines[number].classIndex)
    }

    /// The idle timeout of a class, in seconds.
    ///
    /// The ski rental rule does not apply to pilots (nodes that run as batch jobs), because waiting in a batch queue is
    /// free.
    package func idleTimeout(of classIndex: Int) -> Double {
        classes[classIndex].idleTimeout ?? (classes[classIndex].hasPilots ? 60 : max(60, restartTime(of: classIndex)))
    }

    // MARK: Minimum, spare and idle machines

    private mutating func adjustSize(
        _ classIndex: Int,
        startableCount: Int,
        _ forecast: ScaleUpPlanner.Forecast,
        _ plan: inout FleetPlan,
        now: Double
    ) {
        let numbers = machines(of: classIndex)
        // Machines that an administrator stopped are not replaced.
        let minimum =
            classes[classIndex].minimum
            - numbers.prefix(classes[classIndex].maximum).count { machines[$0].isScaleUpDisabled }
        var count = numbers.count { machines[$0].power == .on || machines[$0].power == .booting }
        let targetCount = max(minimum, sizeWithSpare(of: classIndex, forecast))
        if count < targetCount, !isBackingOff(classIndex, now: now), classes[classIndex].isAvailable {
            let free =
                numbers.filter { machines[$0].power == .suspended } + numbers.filter { machines[$0].power == .off }
            let headroom = max(0, classes[classIndex].maximum - classStates[classIndex].paidCount)
            let startCount = min(headroom, max(minimum - count, min(startableCount, targetCount - count)))
            for number in free.filter({ !machines[$0].isScaleUpDisabled }).prefix(startCount) {
                plan.orders.append(start(number, because: count < minimum ? .minimum : .spare, now: now))
                count += 1
            }
        }
        // Cancel queued pilots that no job needs: they could start days after their jobs have ended elsewhere.
        for number in numbers.reversed() where count > targetCount && classes[classIndex].hasPilots {
            let machine = machines[number]
            guard machine.power == .booting, !machine.isScaleDownDisabled, machine.jobCount == 0 else { continue }
            let end = machine.lastUsed + max(passInterval, idleTimeout(of: classIndex))
            plan.nextPassTime = min(plan.nextPassTime, max(end, now + passInterval))
            guard end <= now else { continue }
            plan.orders.append(destroy(number, because: .unneeded, now: now))
            count -= 1
        }
        // Stop idle machines from the highest index down, because first fit fills the lowest.
        for number in numbers.reversed() where count > targetCount {
            let end = idleDeadline(of: number)
            if end > now {
                plan.nextPassTime = min(plan.nextPassTime, end)
            } else if forecast.firstUse[number, default: .infinity] <= now + restartTime(of: classIndex) {
                plan.nextPassTime = min(plan.nextPassTime, now + Self.recheckInterval)
            } else {
                plan.orders.append(stop(number, because: .idle(now - machines[number].lastUsed), now: now))
                count -= 1
            }
        }
    }

    /// The number of machines that a class needs for its jobs plus spare capacity, or 0 if it keeps no spare.
    private func sizeWithSpare(of classIndex: Int, _ forecast: ScaleUpPlanner.Forecast) -> Int {
        let settings = classes[classIndex]
        guard settings.spareMachines > 0 || settings.spareMilliCPUs > 0 else { return 0 }
        var busyCount = 0
        var milliCPUs = classStates[classIndex].allocatedMilliCPUs + settings.spareMilliCPUs
        for number in machines(of: classIndex) {
            let starts = forecast.startsByMachine[number] ?? []
            if machines[number].jobCount > 0 || !starts.isEmpty { busyCount += 1 }
            milliCPUs += min(settings.capacity.milliCPUs, starts.reduce(0) { $0 + $1.entry.size.milliCPUs })
        }
        return max(
            busyCount + settings.spareMachines,
            Int((milliCPUs + settings.capacity.milliCPUs - 1) / settings.capacity.milliCPUs)
        )
    }

    // MARK: Budgets

    /// How many more machines a class may start, given its maximum and its budgets as last charged.
    package func startableCount(of classIndex: Int) -> Int {
        let settings = classes[classIndex]
        guard settings.isAvailable, !settings.isPaused else { return 0 }
        var machineLimit = settings.maximum
        if settings.price > 0, let left = classStates[classIndex].spendings.map(\.remaining).min() {
            let affordableCount = left / startCost(of: classIndex)
            machineLimit = min(machineLimit, Int(max(0, min(affordableCount, 1e9))))
        }
        return max(0, machineLimit - classStates[classIndex].paidCount)
    }

    /// The budget needed to start one machine: the cost of its boot and of an equal time of work.
    private func startCost(of classIndex: Int) -> Double {
        classes[classIndex].price * 2
            * (classes[classIndex].hasPilots ? 60 : max(60, classStates[classIndex].bootSeconds)) / 3600
    }

    /// The remaining budget of a class and the amount needed to start another machine; nil if the budget suffices.
    package func shortfall(of classIndex: Int) -> (left: Double, needed: Double)? {
        let needed = startCost(of: classIndex) * Double(classStates[classIndex].paidCount + 1)
        guard classes[classIndex].price > 0, isBelowMaximum(classIndex),
            let left = classStates[classIndex].spendings.map(\.remaining).min(), left < needed
        else { return nil }
        return (max(0, left), needed)
    }

    /// Whether a class has fewer paid machines than its maximum.
    package func isBelowMaximum(_ classIndex: Int) -> Bool {
        classStates[classIndex].paidCount < classes[classIndex].maximum
    }

    /// Whether any budget of a class is exhausted.
    package func isBudgetExhausted(_ classIndex: Int) -> Bool {
        classStates[classIndex].spendings.contains { $0.remaining <= 0 }
    }

    /// Charges the cost of all machines up to `now` to their budgets.
    package mutating func charge(until now: Double) {
        for classIndex in classes.indices {
            classStates[classIndex].charge(price: classes[classIndex].price, until: now)
        }
    }

    /// Drains the machines that a class cannot pay for, and returns how many it may start for jobs.
    private mutating func enforceBudget(of classIndex: Int, _ plan: inout FleetPlan, now: Double) -> Int {
        let settings = classes[classIndex]
        let startableCount = isBackingOff(classIndex, now: now) ? 0 : startableCount(of: classIndex)
        guard settings.price > 0, !settings.isPaused,
            let left = classStates[classIndex].spendings.map(\.remaining).min()
        else {
            return startableCount
        }
        var runningCount = 0
        for number in machines(of: classIndex)
        where machines[number].power == .on || machines[number].power == .draining {
            guard !machines[number].isScaleDownDisabled, !machines[number].isScaleUpDisabled else { continue }
            runningCount += 1
            if left > 0 || runningCount <= settings.minimum {
                guard machines[number].power == .draining else { continue }
                setPowerState(number, to: .on, now: now)
                plan.orders.append(ScalingOrder(machine: number, action: .undrain, reason: .budgetRenewed))
            } else if machines[number].jobCount == 0 {
                plan.orders.append(stop(number, because: .budgetSpent, now: now))
            } else if machines[number].power == .on {
                setPowerState(number, to: .draining, now: now)
                plan.orders.append(ScalingOrder(machine: number, action: .drain, reason: .budgetSpent))
            }
        }
        return startableCount
    }

    /// Warns of nearly spent budgets, and schedules a pass for the next warning, exhaustion or renewal.
    private mutating func planBudget(of classIndex: Int, _ plan: inout FleetPlan, now: Double) {
        let rate = Double(classStates[classIndex].billedCount) * classes[classIndex].price / 3600
        for (index, spending) in classStates[classIndex].spendings.enumerated() where spending.amount > 0 || rate > 0 {
            let amountUntilWarning = Self.warningFraction * spending.budget.amount - spending.amount
            if amountUntilWarning <= 0, !spending.hasWarned {
                classStates[classIndex].spendings[index].hasWarned = true
                let message =
                    "\(classes[classIndex].name) has spent \(spending.amount.text(decimals: 2)) of its budget of "
                    + "\(spending.budget.amount.text(decimals: 2))\(classes[classIndex].currency), which has to last "
                    + "\(text(spending.periodEnd - now)) more."
                plan.warnings.append(BudgetWarning(className: classes[classIndex].name, message: message))
            }
            let next = amountUntilWarning > 0 ? amountUntilWarning : spending.remaining
            plan.nextPassTime = min(
                plan.nextPassTime,
                spending.periodEnd,
                rate > 0 && next > 0 ? now + next / rate : .infinity
            )
        }
    }
}
