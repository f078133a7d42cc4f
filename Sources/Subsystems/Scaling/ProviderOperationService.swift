import SubsystemCore
import Certificates
import ClusterModel
import ClusterState
import ControlMessages
import Jobs
import Logging
import Peers
import Placement
import Providers
import Raft
import Replication
import ServiceLifecycle
import Transport

/// On the leader, reconciles the machines of providers with their records, and reports the results.
///
/// Each machine that is booting, drained or stopping has one operation, which is retried with backoff until the record
/// changes. Periodic listings find lost machines and orphans. Nothing here is durable: the next leader reads the same
/// records, and every provider call is idempotent.
actor ProviderOperationService: Service {
    /// The delays between attempts.
    private static let backoff = Backoff(first: .milliseconds(500), maximum: .seconds(30))

    /// A provider and the agents that call it.
    ///
    /// Classes with the same source share one machine listing.
    private struct Source: Hashable {
        var provider: String
        var via: [NodeID]

        init(_ settings: ClassSettings) {
            provider = settings.provider
            via = settings.via
        }
    }

    private struct Listing {
        var last: ContinuousClock.Instant?
        var task: Task<Void, Never>?
        var failureCount = 0
        var canList = true
    }

    private let dependencies: ScalingDependencies
    private let scalingState: ScalingState
    private let calls: ProviderCalls
    private var term: Term?
    /// The operations that an earlier leader may have requested already.
    private var inheritedSteps: Set<MachinePhaseID> = []
    private var operations: [NodeID: (step: MachinePhaseID, isFetch: Bool, task: Task<Void, Never>)] = [:]
    /// The operations that their providers have accepted.
    private var acceptedSteps: Set<MachinePhaseID> = []
    private var listings: [Source: Listing] = [:]
    /// When each expected machine first went missing from its provider's listings.
    private var missingSince: [MachinePhaseID: Timestamp] = [:]
    /// When a machine was last booting or stopping; a delayed request may still create an orphan after that.
    private var lastChange = ContinuousClock.now

    init(_ dependencies: ScalingDependencies, scalingState: ScalingState) {
        self.dependencies = dependencies
        self.scalingState = scalingState
        calls = ProviderCalls(dependencies)
    }

    func run() async throws {
        dependencies.output?.removeLeftovers()
        await cancelWhenGracefulShutdown { [self] in
            while !Task.isCancelled {
                if await reconcile() {
                    try? await Ticker.wait(.milliseconds(200))
                } else {
                    try? await dependencies.replica.idleBackoff.wait(.seconds(1), wakingOn: .cluster)
                }
            }
        }
        for task in operations.values.map(\.task) + listings.values.compactMap(\.task) { task.cancel() }
    }

    /// Starts the operations and listings that are due; false unless this agent leads and there are machine classes.
    private func reconcile() async -> Bool {
        guard let currentTerm = await dependencies.replica.leadingTerm,
            await !dependencies.replica.state.machines.classes.isEmpty
        else {
            return false
        }
        if currentTerm != term {
            guard await dependencies.replica.isUpToDate() else { return true }
            inheritedSteps = Set(await dependencies.replica.state.machines.all.map(MachinePhaseID.init))
            term = currentTerm
            operations = [:]
            acceptedSteps = []
            listings = [:]
            lastChange = .now
        }
        let state = await dependencies.replica.state
        let steps = Set(state.machines.all.map(MachinePhaseID.init))
        acceptedSteps.formIntersection(steps)
        missingSince = missingSince.filter { steps.contains($0.key) }
        let suspectNodes = scalingState.with(currentTerm) { termState in
            termState.reports = termState.reports.filter { steps.contains($0.key) }
            return termState.observation.suspects
        }
        var urgentSources: Set<Source> = []
        for record in state.machines.all {
            guard let settings = state.machines.settings(record.className) else { continue }
            let isChanging = record.power == .booting || record.power == .stopping
            if isChanging { lastChange = .now }
            // Poll often for pilots (agents run as batch jobs), because listings announce their preemption. The
            // provider rate-limits its own queries to the batch system.
            if isChanging
                || record.power.isBilled && (settings.timeLimit != nil || suspectNodes?.contains(record.name) == true)
            {
                urgentSources.insert(Source(settings))
            }
            // A machine joins at its gateway's address, which is not known earlier.
            if record.power == .booting, state.awaitsGateway(settings) { continue }
            if isChanging || record.power == .draining && state.jobsLeft(on: record.name).isEmpty {
                begin(record, settings, in: currentTerm)
            }
        }
        let defaultInterval: Duration = lastChange.duration(to: .now) < .seconds(600) ? .seconds(10) : .seconds(60)
        for settings in state.machines.classes {
            list(
                for: settings,
                every: urgentSources.contains(Source(settings)) ? .seconds(2) : defaultInterval,
                in: currentTerm
            )
        }
        return true
    }

    // MARK: Operations

    private func begin(_ record: MachineRecord, _ settings: ClassSettings, in term: Term) {
        let step = MachinePhaseID(record)
        let earlier = operations[record.name]
        guard earlier?.step != step else { return }
        // A running start may still be setting the machine up, so only a stop cancels it.
        if record.power == .stopping || earlier?.isFetch == true { earlier?.task.cancel() }
        let task = Task(name: "scale.errand") {
            if record.power == .stopping { await earlier?.task.value }
            var attempt = 0
            var identity = String?.none
            let shutdownDeadline = ContinuousClock.now + settings.shutdownLimit
            while !Task.isCancelled, await isCurrent(step, in: term) {
                do {
                    let report = try await attemptOperation(
                        record,
                        settings,
                        attempt: attempt,
                        identity: &identity,
                        in: term
                    )
                    scalingState.with(term) { $0.reports[step] = report ?? $0.reports[step] }
                    break
                } catch {
                    let refusal = (error as? RPCFailure).flatMap { $0.code == .conflict ? $0 : nil }
                    // After repeated failures to fetch the logs, abandon them rather than pay for the machine
                    // indefinitely. A machine that answers, and says that something must stay, keeps running.
                    if record.power == .draining, refusal == nil, attempt >= 3, .now > shutdownDeadline,
                        await !holdsResults(record)
                    {
                        scalingState.with(term) { $0.reports[step] = .outputEvacuated(keeper: nil) }
                        break
                    }
                    let what = record.power == .booting ? "started" : record.power == .stopping ? "stopped" : "emptied"
                    setProblem(
                        "Machine \(record.name) is not \(what) yet: \(error).",
                        about: record.name.rawValue,
                        of: settings,
                        in: term
                    )
                    attempt += 1
                    // Each attempt copies the unrestricted logs again.
                    let isRestricted = refusal?.reason.code == .dataResidency
                    try? await Task.sleep(for: isRestricted ? .seconds(300) : Self.backoff.delay(attempt: attempt))
                }
            }
            setProblem(nil, about: record.name.rawValue, of: settings, in: term)
        }
        operations[record.name] = (step, record.power == .draining, task)
    }

    /// Whether a machine has the only copy of some job output.
    ///
    /// Such a machine keeps running until the output is moved, stored or discarded.
    private func holdsResults(_ record: MachineRecord) async -> Bool {
        await dependencies.replica.state.node(record.name)?.labels.contains(NodeRecord.keptOutputLabel) == true
    }

    private func isCurrent(_ step: MachinePhaseID, in term: Term) async -> Bool {
        guard await dependencies.replica.leadingTerm == term else { return false }
        return await dependencies.replica.state.machines[step.name].map(MachinePhaseID.init) == step
    }

    /// Makes one attempt to start, drain or stop a machine.
    ///
    /// Returns nil if the result will come from the provider's list or from the machine itself.
    private func attemptOperation(
        _ record: MachineRecord,
        _ old: ClassSettings,
        attempt: Int,
        identity: inout String?,
        in term: Term
    ) async throws -> MachineReport? {
        let state = await dependencies.replica.state
        let step = MachinePhaseID(record)
        let settings = state.machines.settings(old.name) ?? old
        if record.power == .draining {
            return .outputEvacuated(keeper: try await OutputFetch(dependencies).collectOutput(record))
        }
        let action: ProviderCalls.Action =
            record.power == .booting ? (record.suspends ? .wake : .start) : (record.suspends ? .suspend : .destroy)
        if action == .start, settings.nodes.isEmpty, identity == nil {
            identity = try await dependencies.certifier.bootstrapIdentity(record, of: settings)
        }
        do {
            let reply = try await calls.call(action, for: settings, attempt: attempt) { [identity] in
                $0.machine = record.name.rawValue
                $0.token = record.token
                $0.seeds = state.seeds(for: settings)
                $0.identity = identity ?? ""
            }
            if self.term == term { acceptedSteps.insert(step) }
            if reply.canList { listings[Source(settings)]?.canList = true }
            if record.power == .stopping { listings[Source(settings)]?.last = nil }
            return record.power == .stopping && !reply.canList ? .suspended : nil
        } catch {
            guard error.kind == .refused else { throw error }
            if action == .suspend, settings.nodes.isEmpty { return .failed(error.description) }
            guard record.power == .booting else { throw error }
            // An earlier attempt may have created the machine.
            let mayExist = action == .start && (attempt > 0 || inheritedSteps.contains(step))
            return mayExist ? .failed(error.description) : .refused(error.description)
        }
    }

    private func setProblem(_ sentence: String?, about subject: String, of settings: ClassSettings, in term: Term) {
        let key = "\(subject) \(settings.owner?.rawValue ?? "")"
        let old = scalingState.with(term) { termState in
            defer { termState.problems[key] = sentence.map { (settings.name, $0) } }
            return termState.problems[key]?.text ?? ""
        }
        if let sentence, old != sentence {
            dependencies.logger.warning("scale.failed", metadata: ["reason": "\(sentence)"])
        }
    }

    // MARK: Listings

    private func list(for settings: ClassSettings, every period: Duration, in term: Term) {
        let source = Source(settings)
        let listing = listings[source] ?? Listing()
        let pause = max(period, min(.seconds(listing.failureCount * 2), Self.backoff.maximum))
        guard listing.canList, listing.task == nil, listing.last.map({ $0.duration(to: .now) >= pause }) ?? true else {
            return
        }
        listings[source, default: listing].last = .now
        listings[source]?.task = Task(name: "scale.list") {
            let subject = "provider \(settings.provider)"
            do {
                setProblem(
                    try await reconcileInventory(for: settings, attempt: listing.failureCount, in: term),
                    about: subject,
                    of: settings,
                    in: term
                )
                listings[source]?.failureCount = 0
            } catch {
                listings[source]?.failureCount += 1
                // Reset the absence times, because only consecutive successful listings prove that a machine is gone.
                let machines = await dependencies.replica.state.machines
                missingSince = missingSince.filter { machines.settings(of: $0.key.name).map(Source.init) != source }
                setProblem(
                    "The machines of \(subject) cannot be checked: \(error).",
                    about: subject,
                    of: settings,
                    in: term
                )
            }
            listings[source]?.task = nil
        }
    }

    /// Compares a provider's list with the records and destroys orphans; returns a problem that needs an operator.
    private func reconcileInventory(for settings: ClassSettings, attempt: Int, in term: Term) async throws -> String? {
        let before = await dependencies.replica.state.machines
        let acceptedBeforeListing = acceptedSteps
        let reply = try await calls.call(.list, for: settings, attempt: attempt)
        listings[Source(settings)]?.canList = reply.canList
        guard reply.canList, await dependencies.replica.isUpToDate(), await dependencies.replica.leadingTerm == term
        else {
            return nil
        }
        let inventory = Inventory(listedMachines: reply.machines.map { ProviderMachine($0, of: before.owner) })
        let now = dependencies.now()
        let sourceMachines = before.all.filter { before.settings($0.className).map(Source.init) == Source(settings) }
        for record in sourceMachines {
            let step = MachinePhaseID(record)
            missingSince[step] = inventory.lacks(record) ? missingSince[step] ?? now : nil
            let absence = now - (missingSince[step] ?? now)
            let report = inventory.report(
                on: record,
                wasAccepted: acceptedBeforeListing.contains(step),
                absence: absence
            )
            scalingState.with(term) { $0.reports[step] = Inventory.merge(report, into: $0.reports[step], of: record) }
        }
        var problem = sourceMachines.first { inventory.runsUnexpectedly($0, now: now) }.map {
            "Machine \($0.name) runs although it was stopped, and has not joined. Stop it at provider "
                + "\(settings.provider) unless somebody is using it."
        }
        let orphans = inventory.orphans(in: await dependencies.replica.state.machines).prefix(32)
        if !orphans.isEmpty,
            let end = Inventory.orphanGraceEnd(after: await dependencies.replica.state.recovery, now: now)
        {
            let names = orphans.map { ProviderCalls.sanitized($0.name).prefix(70) }.joined(separator: ", ")
            return "The recovered cluster does not know these machines of provider \(settings.provider): \(names). "
                + "Copy the logs and output that you need, and stop them there. They are destroyed at \(end.secondsText)."
        }
        for mark in orphans {
            let name = ProviderCalls.sanitized(mark.name)
            do { try await destroy(orphan: mark, called: name, settings, attempt: attempt, in: term) } catch {
                problem = "An orphan \(name) of provider \(settings.provider) cannot be destroyed: \(error)."
            }
        }
        return problem
    }

    private func destroy(
        orphan: MachineIdentity,
        called name: String,
        _ settings: ClassSettings,
        attempt: Int,
        in term: Term
    ) async throws {
        _ = try await calls.call(.destroy, for: settings, attempt: attempt) {
            $0.machine = orphan.name
            $0.token = orphan.token
        }
        let sentence =
            "Destroy an orphan \(name.prefix(70)) of provider \(settings.provider): it has this cluster's tag, but "
            + "the cluster did not ask for it."
        dependencies.logger.notice("scale.decided", metadata: ["reason": "\(sentence)"])
        let reason = Reason(.machineChanged, node: NodeID(rawValue: String(name.prefix(70))))
        let entry = Command.trust(
            .auditEntry(by: MachineTable.author, what: sentence, time: dependencies.now(), reason: reason)
        )
        try await dependencies.replica.propose(entry, in: term)
    }
}
