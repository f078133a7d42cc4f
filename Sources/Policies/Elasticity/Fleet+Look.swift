import ClusterModel
import MachineRules
import Queueing

// Which machines to start and to stop.
extension Fleet {
    /// While jobs wait, the fleet is looked at after so many seconds at the latest: jobs outlast what was expected.
    static var patience: Double { 60 }
    /// The share of a budget after which administrators are told.
    static var warningShare: Double { 0.8 }

    /// Decides all that is due; to be called after news, after changes of the queue, and at the plan's deadline.
    ///
    /// The orders count as given. Whoever carries them out closes the nodes of machines that are no longer on.
    package mutating func look(at demand: Demand, now: Double) -> Plan {
        var plan = Plan()
        enforceLimits(&plan, now: now)
        charge(until: now)
        let allowances = classes.indices.map { keepBudget(of: $0, &plan, now: now) }
        let (chosen, forecast) = forecast(demand, allowances: allowances, now: now)
        for arrival in chosen {
            let starts = forecast.served[arrival.machine] ?? []
            let reason = Order.Reason.jobs(
                first: starts[0].ticket.id.rawValue,
                count: starts.count,
                ready: arrival.time - now
            )
            plan.orders.append(start(arrival.machine, because: reason, now: now))
        }
        for kind in classes.indices where !classes[kind].isFrozen {
            for number in machines(of: kind) where classes[kind].hasPilots && machines[number].power == .booting {
                if demand.concerns(demand.seat(of: number, kind: kind).group) { want(number, now: now) }
            }
            let allowance = allowances[kind] - chosen.count { $0.kind == kind }
            if !isFixed(kind) { level(kind, allowance: allowance, forecast, &plan, now: now) }
            if isPaused(kind, now: now) { plan.deadline = min(plan.deadline, records[kind].pausedUntil) }
            planBudget(of: kind, &plan, now: now)
        }
        if demand.line.waitingCount > 0 || !plan.orders.isEmpty {
            plan.deadline = min(plan.deadline, now + Self.patience)
        }
        for (_, time) in demand.upcoming {
            for lead in records.flatMap({ [$0.boot, $0.wake] }) where time - pace - lead > now {
                plan.deadline = min(plan.deadline, time - pace - lead + pace / 2)
            }
        }
        return plan
    }

    /// Seconds: jobs that come later than this change nothing now.
    package var foresight: Double { 2 * (records.map { max($0.boot, $0.wake) }.max() ?? 0) + Self.patience + pace }

    /// Whether no look can decide anything, whatever the jobs are.
    package var isFixed: Bool { classes.indices.allSatisfy { isFixed($0) && records[$0].spendings.isEmpty } }

    /// Whether all machines of a class are on and must be, so that none of them need be looked at.
    private func isFixed(_ kind: Int) -> Bool {
        let count = machines(of: kind).count
        return records[kind].onCount == count && classes[kind].minimum >= count && records[kind].barredCount == 0
    }

    // MARK: What the jobs need

    private func forecast(
        _ demand: Demand,
        allowances: [Int],
        now: Double
    ) -> (chosen: [Growth.Arrival], forecast: Growth.Forecast) {
        var sources = [Growth.Source]()
        var coming = [Growth.Arrival]()
        var horizon = -Double.infinity
        let isWanted = demand.pools.indices.map(demand.concerns)
        for kind in classes.indices where (demand.seats != nil || isWanted[kind]) && !isFixed(kind) {
            let first = sources.count
            for number in machines(of: kind) {
                let machine = machines[number]
                let seat = demand.seat(of: number, kind: kind)
                guard isWanted[seat.group] else { continue }
                if machine.power == .booting {
                    let due = max(readiness(of: number, now: now), now + pace)
                    coming.append(.init(machine: seat.node, kind: kind, group: seat.group, time: due))
                } else if !machine.power.isPaid, !machine.isBarred, allowances[kind] > 0 {
                    let ready = readiness(of: number, now: now)
                    let index = sources[first...].firstIndex { $0.group == seat.group && $0.ready == ready }
                    if index == nil { sources.append(.init(kind: kind, group: seat.group, machines: [], ready: ready)) }
                    sources[index ?? sources.count - 1].machines.append(seat.node)
                } else if idleEnd(of: number) <= now {
                    horizon = max(horizon, now + comeback(of: kind))
                }
            }
        }
        // With nothing to start or to keep, the queue need not be asked.
        guard !sources.isEmpty || horizon > now else { return ([], .init()) }
        let rehearsal = rehearsal(of: demand, now: now)
        horizon = (sources.map(\.ready) + coming.map(\.time)).reduce(horizon, max)
        for index in sources.indices where demand.seats != nil { sources[index].machines.sort() }
        let found = Growth(classes: classes, pools: demand.pools, rehearsal: rehearsal, horizon: horizon)
            .choose(from: sources, allowances: allowances, beside: coming)
        return demand.seats.map { renumbered(found, by: $0) } ?? found
    }

    /// The queue with all that is known to come, on the machines that are on.
    func rehearsal(of demand: Demand, now: Double) -> Rehearsal {
        var rehearsal = Rehearsal(demand.line, now: now)
        for (machine, seat) in zip(machines, demand.seats ?? []) where machine.power != .on {
            rehearsal.line.close(seat.node)
        }
        for rest in demand.rests { rehearsal.expect(rest.count, like: rest.ticket, allowed: rest.allowed) }
        // A look earlier than they come, so that the look which finds them waiting is in time.
        for (ticket, time) in demand.upcoming { rehearsal.expect(ticket, at: max(now, time - pace)) }
        return rehearsal
    }

    /// The same with the numbers of machines in the place of those of nodes.
    private func renumbered(
        _ found: (chosen: [Growth.Arrival], forecast: Growth.Forecast),
        by seats: [Demand.Seat]
    ) -> (chosen: [Growth.Arrival], forecast: Growth.Forecast) {
        var chosen = found.chosen
        var forecast = Growth.Forecast()
        for (number, seat) in seats.enumerated() {
            forecast.served[number] = found.forecast.served[seat.node]
            forecast.firstUse[number] = found.forecast.firstUse[seat.node]
        }
        for index in chosen.indices {
            chosen[index].machine = seats.firstIndex { $0.node == chosen[index].machine } ?? 0
        }
        return (chosen, forecast)
    }

    /// When a machine takes jobs that boots, or is started now; a moment in the past for one that is late.
    package func readiness(of number: Int, now: Double) -> Double {
        let machine = machines[number]
        guard machine.power == .booting else {
            return now + lead(of: machine.kind, isSuspended: machine.power == .suspended)
        }
        return machine.since + lead(of: machine.kind, isSuspended: machine.suspends)
    }

    /// Seconds after which a machine that is stopped now could take a job again.
    private func comeback(of kind: Int) -> Double { lead(of: kind, isSuspended: classes[kind].wake != nil) }

    /// When a machine has been without a job for long enough; infinity unless it is on and has none.
    ///
    /// Waiting as long as coming back takes never costs more than twice the best choice (Karlin, Manasse, Rudolph and
    /// Sleator's rule for renting skis).
    package func idleEnd(of number: Int) -> Double {
        guard machines[number].jobCount == 0, !machines[number].isKept, case .on = machines[number].power else {
            return .infinity
        }
        return machines[number].lastUsed + idleTime(of: machines[number].kind)
    }

    /// Seconds without a job after which a machine goes; the rule does not hold for pilots, whose wait is free.
    package func idleTime(of kind: Int) -> Double {
        classes[kind].idle ?? (classes[kind].hasPilots ? 60 : max(60, comeback(of: kind)))
    }

    // MARK: Minimum, spare and idle machines

    private mutating func level(
        _ kind: Int,
        allowance: Int,
        _ forecast: Growth.Forecast,
        _ plan: inout Plan,
        now: Double
    ) {
        let numbers = machines(of: kind)
        // What was stopped by hand is not made up for.
        let minimum = classes[kind].minimum - numbers.prefix(classes[kind].maximum).count { machines[$0].isBarred }
        var count = numbers.count { machines[$0].power == .on || machines[$0].power == .booting }
        let wanted = max(minimum, spareLevel(of: kind, forecast))
        if count < wanted, !isPaused(kind, now: now), classes[kind].isAvailable {
            let free =
                numbers.filter { machines[$0].power == .suspended } + numbers.filter { machines[$0].power == .off }
            let room = max(0, classes[kind].maximum - records[kind].paidCount)
            let more = min(room, max(minimum - count, min(allowance, wanted - count)))
            for number in free.filter({ !machines[$0].isBarred }).prefix(more) {
                plan.orders.append(start(number, because: count < minimum ? .minimum : .spare, now: now))
                count += 1
            }
        }
        // A pilot may start days after its jobs have ended elsewhere.
        for number in numbers.reversed() where count > wanted && classes[kind].hasPilots {
            let machine = machines[number]
            guard machine.power == .booting, !machine.isKept, machine.jobCount == 0 else { continue }
            let end = machine.lastUsed + max(pace, idleTime(of: kind))
            plan.deadline = min(plan.deadline, max(end, now + pace))
            guard end <= now else { continue }
            plan.orders.append(destroy(number, because: .unneeded, now: now))
            count -= 1
        }
        // The last ones first: jobs go to the first.
        for number in numbers.reversed() where count > wanted {
            let end = idleEnd(of: number)
            if end > now {
                plan.deadline = min(plan.deadline, end)
            } else if forecast.firstUse[number, default: .infinity] <= now + comeback(of: kind) {
                plan.deadline = min(plan.deadline, now + Self.patience)
            } else {
                plan.orders.append(stop(number, because: .idle(now - machines[number].lastUsed), now: now))
                count -= 1
            }
        }
    }

    /// How many machines hold the jobs of a class and what it keeps spare; 0 when it keeps nothing.
    private func spareLevel(of kind: Int, _ forecast: Growth.Forecast) -> Int {
        let settings = classes[kind]
        guard settings.spare > 0 || settings.spareMillis > 0 else { return 0 }
        var busy = 0
        var millis = records[kind].heldMillis + settings.spareMillis
        for number in machines(of: kind) {
            let starts = forecast.served[number] ?? []
            if machines[number].jobCount > 0 || !starts.isEmpty { busy += 1 }
            millis += min(settings.room.millis, starts.reduce(0) { $0 + $1.ticket.size.millis })
        }
        return max(busy + settings.spare, Int((millis + settings.room.millis - 1) / settings.room.millis))
    }

    // MARK: Budgets

    /// How many more machines a class may have, by its maximum and by what was left of its budgets at the last look.
    package func allowance(of kind: Int) -> Int {
        let settings = classes[kind]
        guard settings.isAvailable, !settings.isFrozen else { return 0 }
        var most = settings.maximum
        if settings.price > 0, let left = records[kind].spendings.map(\.left).min() {
            let payable = left / startCost(of: kind)
            most = min(most, Int(max(0, min(payable, 1e9))))
        }
        return max(0, most - records[kind].paidCount)
    }

    /// Each machine must be able to boot, and to work for as long again.
    private func startCost(of kind: Int) -> Double {
        classes[kind].price * 2 * (classes[kind].hasPilots ? 60 : max(60, records[kind].boot)) / 3600
    }

    /// What is left of a class's budget and what must be left to start another machine; nil if it is enough.
    package func shortfall(of kind: Int) -> (left: Double, needed: Double)? {
        let needed = startCost(of: kind) * Double(records[kind].paidCount + 1)
        guard classes[kind].price > 0, isBelowMaximum(kind),
            let left = records[kind].spendings.map(\.left).min(), left < needed
        else { return nil }
        return (max(0, left), needed)
    }

    /// Whether one more machine of a class may be paid for, whatever its budgets say.
    package func isBelowMaximum(_ kind: Int) -> Bool { records[kind].paidCount < classes[kind].maximum }

    /// Whether a budget of a class has nothing left.
    package func isSpent(_ kind: Int) -> Bool { records[kind].spendings.contains { $0.left <= 0 } }

    /// Adds what all machines have cost until now.
    package mutating func charge(until now: Double) {
        for kind in classes.indices { records[kind].charge(price: classes[kind].price, until: now) }
    }

    /// Drains what a class cannot pay for; returns how many machines it may start for jobs now.
    private mutating func keepBudget(of kind: Int, _ plan: inout Plan, now: Double) -> Int {
        let settings = classes[kind]
        let allowance = isPaused(kind, now: now) ? 0 : allowance(of: kind)
        guard settings.price > 0, !settings.isFrozen, let left = records[kind].spendings.map(\.left).min() else {
            return allowance
        }
        var kept = 0
        for number in machines(of: kind) where machines[number].power == .on || machines[number].power == .draining {
            guard !machines[number].isKept, !machines[number].isBarred else { continue }
            kept += 1
            if left > 0 || kept <= settings.minimum {
                guard machines[number].power == .draining else { continue }
                change(number, to: .on, now: now)
                plan.orders.append(Order(machine: number, action: .undrain, reason: .budgetRenewed))
            } else if machines[number].jobCount == 0 {
                plan.orders.append(stop(number, because: .budgetSpent, now: now))
            } else if machines[number].power == .on {
                change(number, to: .draining, now: now)
                plan.orders.append(Order(machine: number, action: .drain, reason: .budgetSpent))
            }
        }
        return allowance
    }

    /// Warns of budgets that near their end, and asks for a look when one does, ends or is renewed.
    private mutating func planBudget(of kind: Int, _ plan: inout Plan, now: Double) {
        let rate = Double(records[kind].billedCount) * classes[kind].price / 3600
        for (index, spending) in records[kind].spendings.enumerated() where spending.amount > 0 || rate > 0 {
            let toWarning = Self.warningShare * spending.budget.amount - spending.amount
            if toWarning <= 0, !spending.hasWarned {
                records[kind].spendings[index].hasWarned = true
                let message =
                    "\(classes[kind].name) has spent \(spending.amount.text(decimals: 2)) of its budget of "
                    + "\(spending.budget.amount.text(decimals: 2))\(classes[kind].currency), which has to last "
                    + "\(text(spending.end - now)) more."
                plan.warnings.append(BudgetWarning(className: classes[kind].name, message: message))
            }
            let next = toWarning > 0 ? toWarning : spending.left
            plan.deadline = min(plan.deadline, spending.end, rate > 0 && next > 0 ? now + next / rate : .infinity)
        }
    }
}
