import ClusterModel
import ClusterState
import Elasticity

/// Turns what happens to a fleet in one look into records and sentences.
struct MachineLook {
    /// A node that has asked for its right to run within this time is there; it asks once a second.
    private static let silenceLimit = Duration.seconds(4)
    /// What is spent is stored so often while nothing else changes; a new price counts from the last time on.
    private static let chargePeriod = 300.0

    var stock: Stock
    let sight: MachineSight
    /// Why machines have failed in this look.
    private(set) var failures: [NodeID: String] = [:]
    /// Machines that are to go and cannot yet.
    private(set) var hindrances: [String] = []
    private(set) var sentences: [String] = []
    private var histories: [ClassHistory]
    private var keepers: [OutputKeeper] = []
    /// Machines that this look has found to be going.
    private var going: Set<Int> = []

    private var state: ClusterState { stock.state }
    private var now: Timestamp { stock.now }

    init(_ stock: Stock, sight: MachineSight) {
        (self.stock, self.sight) = (stock, sight)
        histories = stock.classes.map { stock.state.machines.histories[$0.name] ?? ClassHistory() }
    }

    // MARK: What has happened

    /// Takes in what providers and nodes have shown of a machine.
    mutating func hear(of number: Int) {
        let (record, node) = (stock.records[number], state.node(stock.records[number].name))
        let silence = node?.state == .active ? sight.silences[record.name] : nil
        let isThere = silence.map { $0 < Self.silenceLimit } ?? false
        switch (record.power, sight.reports[MachineStep(record)]) {
        case (.booting, _) where isThere && silence ?? .zero < now - record.since:
            let kind = stock.fleet.machines[number].kind
            (histories[kind].vcpus, histories[kind].memory) = (node?.vcpus, node?.memory)
            (histories[kind].gpus, histories[kind].complaint) = (node?.deviceCount, nil)
            receive(.joined, of: number, "Machine \(record.name) has joined after \((now - record.since).text).")
        case (.booting, .refused(let why)): fail(.refused, number, "The provider refuses \(record.name): \(why)")
        case (.booting, .failed(let why)): fail(.failed, number, "Machine \(record.name) has failed: \(why)")
        // It must not go on costing money for the sake of its disk.
        case (.stopping, .failed(let why)) where record.suspends:
            sentences.append("Machine \(record.name) cannot be suspended: \(why)")
            carryOut(stock.fleet.destroy(number, because: .failed, now: now.seconds))
        case (.stopping, .gone), (.stopping, .suspended):
            receive(.stopped, of: number, "Machine \(record.name) \(record.suspends ? "is suspended" : "has gone").")
        case (.on, .suspended) where !isThere, (.draining, .suspended) where !isThere:
            stock.records[number].hand = .stopped
            settle(number, as: .suspended, "Machine \(record.name) was stopped at its provider, and stays so.")
        case (.on, let report), (.draining, let report):
            // Jobs may run on in a site that is cut off.
            let isExcused =
                report != .gone
                && (stock.isCordonedByHand(number) || state.sites[stock.settings(of: number).site].cutOffSince != nil)
            guard node?.state.isLive != true, !isExcused else { return }
            failures[record.name] = "Machine \(record.name) is lost."
            keepers.append(OutputKeeper(machine: record.name, keeper: record.name, until: now))
            if let order = stock.fleet.receive(.lost, of: number, now: now.seconds) { carryOut(order) }
        case (.suspended, .gone) where stock.settings(of: number).nodes.isEmpty:
            settle(number, as: .off, "Machine \(record.name) was removed at its provider.")
        case (.suspended, _) where isThere, (.off, _) where isThere && !stock.settings(of: number).nodes.isEmpty:
            adopt(number, since: node?.since ?? now)
        default: break
        }
    }

    /// Takes a machine that is on although nobody here has asked for it.
    private mutating func adopt(_ number: Int, since: Timestamp) {
        let (record, isKnown) = (stock.records[number], state.machines[stock.records[number].name] != nil)
        // One that is shutting down is still heard.
        guard !isKnown || since > record.since || now - record.since > stock.settings(of: number).shutdownLimit else {
            return
        }
        if isKnown { stock.records[number].hand = .started }
        stock.fleet.adopt(number, now: now.seconds)
        settle(number, as: .on, "Machine \(record.name) \(isKnown ? "was started by somebody, and stays" : "is") on.")
    }

    private mutating func fail(_ news: Machine.News, _ number: Int, _ words: String) {
        let sentence = words.hasSuffix(".") ? words : words + "."
        failures[stock.records[number].name] = sentence
        histories[stock.fleet.machines[number].kind].complaint = sentence
        receive(news, of: number, sentence)
    }

    private mutating func receive(_ news: Machine.News, of number: Int, _ sentence: String) {
        let order = stock.fleet.receive(news, of: number, now: now.seconds)
        settle(number, as: stock.fleet.machines[number].power, sentence)
        if let order { carryOut(order) }
    }

    private mutating func settle(_ number: Int, as power: Power, _ sentence: String) {
        stock.fleet.change(number, to: power, now: now.seconds)
        (stock.records[number].power, stock.records[number].since) = (power, now)
        // This look may ask for the next machine of its name, which a provider must not take for the last one.
        if power == .off { stock.records[number].token = "" }
        // The reason for which it was started or stopped says more.
        if failures[stock.records[number].name] != nil || stock.records[number].hand != nil {
            stock.records[number].reason = sentence
        }
        sentences.append(sentence)
    }

    // MARK: What has to be done whatever the jobs want

    /// Carries out what administrators, providers and certificates demand of a machine.
    mutating func oblige(_ number: Int) {
        let (record, machine, moment) = (stock.records[number], stock.fleet.machines[number], now.seconds)
        guard let reason = stock.duty(toStop: number) else {
            let settings = stock.fleet.classes[machine.kind]
            guard !machine.power.isPaid, !machine.isBarred || record.hand == .started, settings.isAvailable,
                !stock.fleet.isPaused(machine.kind, now: moment), stock.fleet.isBelowMaximum(machine.kind)
            else { return }
            if record.hand == .started {
                carryOut(stock.fleet.start(number, because: .asked, now: moment))
            } else if machine.power == .suspended, !settings.isFrozen, isDueForRenewal(number) {
                carryOut(stock.fleet.start(number, because: .renewal, now: moment))
            }
            return
        }
        let settings = stock.settings(of: number)
        let keepsDisk = reason == .asked && settings.suspends || reason == .maximum && !settings.nodes.isEmpty
        switch machine.power {
        case .on, .draining: carryOut(Order(machine: number, action: keepsDisk ? .suspend : .destroy, reason: reason))
        // One with a disk worth keeping is stopped when it has joined.
        case .booting where !(keepsDisk && record.suspends), .suspended where reason == .maximum:
            carryOut(stock.fleet.destroy(number, because: reason, now: moment))
        case .booting, .suspended, .off, .stopping: break
        }
    }

    /// One that was awake after its moment has tried in vain; waking it again at once would keep it on for ever.
    private func isDueForRenewal(_ number: Int) -> Bool {
        let (record, settings) = (stock.records[number], stock.settings(of: number))
        guard let due = state.node(record.name)?.renewal, due < now, !state.issuers(for: settings).isEmpty else {
            return false
        }
        return record.since < due || state.machines[record.name] == nil
            || now - record.since >= min(.seconds(6 * 3600), settings.certificateLife / 20)
    }

    // MARK: Orders

    /// Writes an order into the machine's record; one to stop a machine that works is carried out by way of draining.
    mutating func carryOut(_ order: Order) {
        let number = order.machine
        var (record, order) = (stock.records[number], order)
        switch order.action {
        case .undrain: return
        case .start, .wake: (record.power, record.since, record.suspends) = (.booting, now, order.action == .wake)
        case .drain, .suspend, .destroy:
            going.insert(number)
            if record.power == .on, order.reason != .lost {
                (record.power, record.drained, order.action) = (.draining, now, .drain)
                break
            }
            if record.power == .draining, order.reason != .lost, order.action == .drain || !mayGo(record) { return }
            (record.power, record.since, record.suspends) = (.stopping, now, order.action == .suspend)
        }
        if case .jobs(let first, let count, let ready) = order.reason {
            let id = JobID(rawValue: String(first.prefix { $0 != "+" }))
            let name = (state.job(id) ?? state.unborn(id))?.specification.name ?? id.rawValue
            order.reason = .jobs(first: name, count: count, ready: ready)
        }
        record.reason = stock.fleet.sentence(for: order)
        if case .notJoined(let limit) = order.reason {
            let complaint = "Machine \(record.name) has not joined within \(Duration.seconds(limit).text)."
            (failures[record.name], histories[stock.fleet.machines[number].kind].complaint) = (complaint, complaint)
        }
        sentences.append(record.reason)
        stock.records[number] = record
    }

    /// Whether nothing is lost with a machine that is draining.
    private mutating func mayGo(_ record: MachineRecord) -> Bool {
        func hinder(_ what: String) -> Bool {
            hindrances.append("Machine \(record.name) goes when \(what).")
            return false
        }
        if let job = state.jobsLeft(on: record.name).first {
            return hinder("its jobs have moved or ended, such as '\(job.specification.name)'")
        }
        if sight.voters.contains(record.name) { return hinder("it does not vote any more") }
        if let job = state.jobs(in: .checkpointOn(record.name)).first(where: { needsCheckpoint($0, on: record.name) }) {
            return hinder("a node that stays has a copy of the checkpoint of '\(job.specification.name)'")
        }
        let keepsOutput = state.node(record.name)?.labels.contains(NodeRecord.keptOutputLabel) == true
        if keepsOutput, state.version < NodeRecord.keptOutputMovesSince {
            return hinder("the output that it could not store is taken from its folder kept-output")
        }
        guard case .emptied(let keeper) = sight.reports[MachineStep(record)] else {
            return hinder("the output of its jobs is fetched")
        }
        keepers.append(OutputKeeper(machine: record.name, keeper: keeper ?? record.name, until: now))
        if keeper == nil { sentences.append("The output of the jobs on \(record.name) could not be fetched.") }
        if keeper == nil, keepsOutput { sentences.append("That includes results which could not be stored.") }
        return true
    }

    /// Other machines that are draining do not count: they may go in the same look.
    private func needsCheckpoint(_ job: JobRecord, on node: NodeID) -> Bool {
        guard !job.state.isFinal, job.state == .suspended || job.resumption != nil,
            let newest = job.newestGoodCheckpoint
        else {
            return false
        }
        return newest.holders.contains(node)
            && !newest.holders.contains { state.node($0).map { $0.state == .active && !$0.isDraining } ?? false }
    }

    /// All that has changed, or nil when nothing is worth a write; `token` draws one for a new machine.
    mutating func decision(warnings: [String], token: () throws -> String) rethrows -> MachineDecision? {
        var decision = MachineDecision(revision: state.machines.revision, time: now)
        for (number, var record) in stock.records.enumerated() {
            if record.power == .draining, !going.contains(number) {
                record.power = .on
                record.reason = "Keep \(record.name): it is wanted again."
                sentences.append(record.reason)
            }
            if record.power.isPaid, record.token.isEmpty { record.token = try token() }
            if record != state.machines.record(record.name, of: stock.settings(of: number), at: now) {
                decision.machines.append(record)
            }
        }
        (decision.sentences, decision.keepers) = (sentences + warnings.map { "Class \($0)" }, keepers)
        for (kind, settings) in stock.classes.enumerated() {
            let isPaid =
                settings.price > 0 && stock.fleet.machines(of: kind).contains { stock.records[$0].power.isPaid }
            let isDue = isPaid && now.seconds - (histories[kind].chargedUntil ?? 0) >= Self.chargePeriod
            guard isDue || !warnings.isEmpty || decision.machines.contains(where: { $0.className == settings.name })
            else { continue }
            stock.fleet.write(kind, into: &histories[kind], now: now.seconds)
            decision.histories[settings.name] = histories[kind]
        }
        return decision.histories.isEmpty ? nil : decision
    }
}
