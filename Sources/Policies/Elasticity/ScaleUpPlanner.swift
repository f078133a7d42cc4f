import ClusterModel
import Queueing

/// Chooses the machines to start by simulating the queue with and without them.
///
/// The search is greedy. A source is a set of interchangeable machines. Each round simulates every source with the jobs
/// that would still be waiting when its machines become ready, and takes the machines with the lowest price per used
/// vCPU. Every chosen machine gets a job in the final simulation, and no class exceeds its allowed number of starts.
struct ScaleUpPlanner {
    /// A machine and the time at which it becomes ready.
    struct PlannedMachine {
        /// The machine's queue node index, which identifies machines throughout this type.
        var machine: Int
        var classIndex: Int
        var group: Int
        var time: Double
    }

    /// Interchangeable machines of one class that can be started now.
    struct Source {
        var classIndex: Int
        var group: Int
        /// In ascending order.
        var machines: [Int]
        var readyTime: Double
    }

    /// The result of one simulation.
    struct Forecast {
        /// For each machine, the jobs that start as soon as it is ready, plus gangs (multi-node jobs) that start later.
        var startsByMachine: [Int: [QueueSimulator.SimulatedStart]] = [:]
        /// When each machine gets its first job.
        var firstUse: [Int: Double] = [:]
        /// For each source, the simulator at the time when its machines would be ready, if any job waits then.
        var snapshots: [Int: QueueSimulator] = [:]
        /// The gangs that start.
        var gangs: Set<JobID> = []
    }

    let classes: [MachineClass]
    var pools: [[Int]]
    let simulator: QueueSimulator
    /// The time at which simulations stop.
    let horizon: Double

    /// Chooses machines to start in addition to the booting ones, up to each class's `startableCounts` entry.
    ///
    /// There is one search for each of the `ranks` (see ``Demand/ranks``), lowest first.
    func choose(
        from sources: [Source],
        ranks: [[Int: Int]],
        startableCounts: [Int],
        beside booting: [PlannedMachine]
    ) -> (chosen: [PlannedMachine], forecast: Forecast) {
        var sources = sources
        var startableCounts = startableCounts
        var preferred = [PlannedMachine]()
        for rank in Set(ranks.flatMap(\.values) + [0]).sorted().dropLast() {
            // Each group gets a twin that is open only to the pools of this rank. Booting machines stay open to all.
            var planner = self
            planner.pools += zip(pools, ranks).map { pools, ranks in pools.filter { ranks[$0, default: 0] <= rank } }
            var twins = sources
            for index in twins.indices { twins[index].group += pools.count }
            for var machine in planner.search(twins, startableCounts, beside: booting + preferred).chosen {
                machine.group -= pools.count
                preferred.append(machine)
                startableCounts[machine.classIndex] -= 1
                for index in sources.indices { sources[index].machines.removeAll { $0 == machine.machine } }
            }
        }
        let (rest, forecast) = search(sources, startableCounts, beside: booting + preferred)
        return (preferred.filter { forecast.startsByMachine[$0.machine] != nil } + rest, forecast)
    }

    private func search(
        _ sources: [Source],
        _ startableCounts: [Int],
        beside booting: [PlannedMachine]
    ) -> (chosen: [PlannedMachine], forecast: Forecast) {
        var sources = sources
        var startableCounts = startableCounts
        var chosen = [PlannedMachine]()
        var forecast = simulate(booting, sources)
        // A source typically needs two rounds: one for the machines that it fills, and one for a partly used machine.
        // Demand that remains after the last round waits for the next pass.
        for _ in 0..<4 * sources.count {
            let costs = sources.indices.map {
                costsPerVCPU(of: sources[$0], forecast.snapshots[$0], forecast, startableCounts)
            }
            func rank(_ source: Int) -> (Double, Double) { (costs[source][0], sources[source].readyTime) }
            let ranking = sources.indices.filter { !costs[$0].isEmpty }.sorted { rank($0) < rank($1) }
            guard let best = ranking.first else { break }
            let nextBestCost = ranking.dropFirst().first.map { costs[$0][0] } ?? .infinity
            let count = costs[best].count { $0 <= nextBestCost }
            let source = sources[best]
            chosen += source.machines.prefix(count).map {
                PlannedMachine(machine: $0, classIndex: source.classIndex, group: source.group, time: source.readyTime)
            }
            sources[best].machines.removeFirst(count)
            startableCounts[source.classIndex] -= count
            forecast = simulate(booting + chosen, sources)
        }
        let gangMachines = machinesForGangs(from: sources, startableCounts, beside: booting + chosen, forecast)
        if !gangMachines.isEmpty {
            chosen += gangMachines
            forecast = simulate(booting + chosen, sources)
        }
        // Drop slow machines whose jobs were taken by faster machines from a later round.
        return (chosen.filter { forecast.startsByMachine[$0.machine] != nil }, forecast)
    }

    /// The machines for gangs that are too large for any one source.
    private func machinesForGangs(
        from sources: [Source],
        _ startableCounts: [Int],
        beside others: [PlannedMachine],
        _ forecast: Forecast
    ) -> [PlannedMachine] {
        guard sources.count > 1, forecast.snapshots.values.contains(where: \.queue.hasWaitingGang) else { return [] }
        var all = [PlannedMachine]()
        var startableCounts = startableCounts
        for source in sources {
            let machines = source.machines.prefix(startableCounts[source.classIndex])
            all += machines.map {
                PlannedMachine(machine: $0, classIndex: source.classIndex, group: source.group, time: source.readyTime)
            }
            startableCounts[source.classIndex] -= machines.count
        }
        let startsByMachine = simulate(others + all, []).startsByMachine
        return all.filter { arrival in
            startsByMachine[arrival.machine]?.contains { $0.entry.gang != nil && !forecast.gangs.contains($0.entry.id) }
                == true
        }
    }

    /// The price per used vCPU of each machine of a source that would get jobs, in ascending order.
    private func costsPerVCPU(
        of source: Source,
        _ snapshot: QueueSimulator?,
        _ forecast: Forecast,
        _ startableCounts: [Int]
    ) -> [Double] {
        guard var trial = snapshot, startableCounts[source.classIndex] > 0 else { return [] }
        // Leave out jobs that are planned on a machine that becomes ready later, unless they would miss their deadline
        // there and meet it on this source.
        for start in forecast.startsByMachine.values.joined() where start.time > source.readyTime {
            let latest = start.entry.deadline - trial.queue.expectedDuration(of: start.entry)
            if start.time <= latest || source.readyTime > latest { trial.queue.remove(start.entry.id) }
        }
        let machines = source.machines.prefix(startableCounts[source.classIndex])
        for machine in machines { trial.queue.openNode(machine, to: pools[source.group]) }
        trial.schedulePass(at: source.readyTime)
        var used: [Int: Int64] = [:]
        for start in trial.step() ?? [] { used[start.node, default: 0] += start.entry.size.milliCPUs }
        let settings = classes[source.classIndex]
        return machines.compactMap { used[$0] }.map {
            settings.price / Double(max(1, min($0, settings.capacity.milliCPUs)))
        }
        .sorted()
    }

    /// Simulates the queue up to the horizon, opening each machine at its arrival time.
    private func simulate(_ arrivals: [PlannedMachine], _ sources: [Source]) -> Forecast {
        var simulator = simulator
        var forecast = Forecast()
        var arrived = Set<Int>()
        let joining = Dictionary(grouping: arrivals, by: \.time)
        func advance(to moment: Double) -> [QueueSimulator.SimulatedStart] {
            simulator.schedulePass(at: moment)
            var all: [QueueSimulator.SimulatedStart] = []
            repeat { all += simulator.step() ?? [] } while simulator.now < moment && !simulator.isFinished
            for start in all where forecast.firstUse[start.node] == nil { forecast.firstUse[start.node] = start.time }
            for start in all where start.entry.gang != nil {
                forecast.gangs.insert(start.entry.id)
                // The gang needs this machine, although it idles until the other members' machines are ready.
                if arrived.contains(start.node) { forecast.startsByMachine[start.node, default: []].append(start) }
            }
            return all
        }
        for moment in Set(joining.keys).union(sources.map(\.readyTime) + [horizon]).sorted() where !simulator.isFinished
        {
            _ = advance(to: moment)
            if let joined = joining[moment], !simulator.isFinished {
                for arrival in joined { simulator.queue.openNode(arrival.machine, to: pools[arrival.group]) }
                let numbers = Set(joined.map(\.machine))
                for start in advance(to: moment) where numbers.contains(start.node) {
                    forecast.startsByMachine[start.node, default: []].append(start)
                }
                arrived.formUnion(numbers)
            }
            for source in sources.indices where sources[source].readyTime == moment && simulator.queue.waitingCount > 0
            {
                forecast.snapshots[source] = simulator
            }
        }
        return forecast
    }
}
