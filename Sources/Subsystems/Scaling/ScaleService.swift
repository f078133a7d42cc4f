import SubsystemCore
import ClusterModel
import ClusterState
import ControlMessages
import Placement
import Providers
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Answers `godwit scale`.
struct ScaleService: Sendable {
    let dependencies: ScalingDependencies
    let scalingState: ScalingState

    func show(_ request: WireScaleShowRequest, _ call: RPCCall) async throws -> WireScaleReply {
        let state = await dependencies.replica.state
        var reply = await status(for: call)
        if request.plan { reply.plan = try await plan(state) }
        // Scaling reasons name jobs, so callers with restricted visibility see them only for their own classes.
        let isVisible = classFilter(for: call, in: state)
        let isRestricted = state.visibility(for: .present).isRestricted
        let visibleClasses =
            isRestricted ? Set(state.machines.classes.filter { $0.owner != nil && isVisible($0) }.map(\.name)) : nil
        if request.eventLimit > 0 {
            reply.events = try events(about: request.about, of: visibleClasses, state, limit: request.eventLimit)
        }
        if isRestricted, request.plan { reply.plan = ["The plan is shown only to the roles read and admin."] }
        for index in reply.machines.indices where visibleClasses?.contains(reply.machines[index].className) == false {
            reply.machines[index].reason = ""
        }
        guard !request.imageOf.isEmpty else { return reply }
        try call.require(.admin)
        let settings = try state.machines.requireClass(request.imageOf)
        var launch = LaunchParameters(settings, seeds: state.seeds(for: settings))
        launch.identity = "# Here the leader puts the certificate with which this machine asks for its own."
        reply.image = CloudInit.text(name: settings.machineName(0).rawValue, launch)
        return reply
    }

    func set(_ request: WireScaleSetRequest, _ call: RPCCall) async throws -> WireScaleReply {
        let name = request.settings.name
        let user = UserID(rawValue: call.peer.commonName)
        let state = await dependencies.replica.state
        try authorize(call, for: name, in: state)
        if request.remove { return try await change(.removeClass(name, by: user, time: dependencies.now()), call) }
        let old = state.machines.settings(name)
        var new = try (old ?? ClassSettings(name: name, site: dependencies.nodeInfo.site)).updated(by: request)
        if old == nil, let owner = NodeID(rawValue: name).owner, state.access.ownerRule(for: owner) != nil {
            new.owner = owner
        }
        // Non-administrators may set prices only in core hours, so that they cannot inflate the money totals in usage
        // reports.
        if call.peer.right != .admin, new.price > 0 { new.currency = ClassSettings.coreHours }
        try requireOwnerLimits(for: new, in: state)
        if request.settings.via.isEmpty, new.provider != old?.provider, isDNSLabel(new.provider) {
            new.via = try agents(with: new, state)
        }
        for agent in new.via where old?.via.contains(agent) != true || new.provider != old?.provider {
            let node = state.node(agent)
            guard node?.has(provider: new.provider) != true || node?.owner?.user != new.owner else { continue }
            throw Refusal(
                .invalid,
                "Node \(agent.rawValue.prefix(70)) has no provider \(new.provider.prefix(70)). " + remedy(new)
            )
        }
        // User-owned machines get the site of their agent, so that a user cannot claim another site.
        if new.owner != nil, let site = new.via.first.flatMap(state.node)?.site { new.site = site }
        let randomSuffix = hexDigits(try SecureRandom.bytes(8))
        return try await change(
            .setClass(
                new,
                cluster: dependencies.nodeInfo.cluster,
                draw: randomSuffix,
                by: user,
                time: dependencies.now()
            ),
            call
        )
    }

    /// Finds the one agent that currently has the class's provider.
    ///
    /// An agent that advertises the provider later is trusted only if an administrator names it.
    private func agents(with settings: ClassSettings, _ state: ClusterState) throws -> [NodeID] {
        let agents = state.nodes.filter {
            $0.state.isLive && $0.has(provider: settings.provider) && $0.machineRank == nil
                && $0.owner?.user == settings.owner
                && settings.number(of: $0.node) == nil
        }
        guard !agents.isEmpty else {
            throw Refusal(.notFound, "No agent has provider \(settings.provider). " + remedy(settings))
        }
        guard agents.count == 1 else {
            let names = agents.prefix(5).map(\.node.rawValue).joined(separator: ", ")
            throw Refusal(
                .conflict,
                "Several agents have provider \(settings.provider): \(names). Name one with --via, or all whose provider "
                    + "files describe the same machines."
            )
        }
        return agents.map(\.node)
    }

    private func remedy(_ settings: ClassSettings) -> String {
        let file = "\(settings.provider.prefix(70)).yaml"
        return settings.owner.map {
            "Write \(file) into `machines.providers` of a node of \($0), and restart its agent."
        }
            ?? "Write /etc/godwit/providers/\(file) on a permanent node, and restart its agent."
    }

    func performAction(_ request: WireScaleActRequest, _ call: RPCCall) async throws -> WireScaleReply {
        let user = UserID(rawValue: call.peer.commonName)
        if let isHeld = ["hold": true, "release": false][request.verb] {
            try call.require(.admin)
            let names = request.machines.map { NodeID(rawValue: $0) }
            return try await change(.holdMachines(names, isHeld: isHeld, by: user, time: dependencies.now()), call)
        }
        guard let verb = ScaleVerb(rawValue: request.verb) else {
            throw RPCFailure(.invalid, "the action must be start, stop, pause, resume, hold or release")
        }
        try authorize(call, for: request.name, in: await dependencies.replica.state)
        let count = max(1, Int(request.count))
        return try await change(
            .scale(verb, name: String(request.name.prefix(70)), count: count, by: user, time: dependencies.now()),
            call
        )
    }

    private func change(_ command: MachineCommand, _ call: RPCCall) async throws -> WireScaleReply {
        // Validate the command on a copy of the state first, because the Raft log cannot encode a value such as NaN.
        var trial = await dependencies.replica.state
        if let refusal = trial.apply(.machine(command)).refusal { throw refusal }
        if let refusal = try await dependencies.replica.propose(.machine(command)).refusal { throw refusal }
        return await status(for: call)
    }

    // MARK: Views

    private func status(for call: RPCCall) async -> WireScaleReply {
        var reply = WireScaleReply(
            await dependencies.replica.state,
            showsOptions: { call.peer.right == .admin || $0.owner?.rawValue == call.peer.commonName },
            at: dependencies.now()
        )
        reply.problems = await problems(of: classFilter(for: call, in: await dependencies.replica.state))
        return reply
    }

    /// The problems of the selected machine classes, one line each.
    func problems(of isShown: (ClassSettings) -> Bool) async -> [String] {
        let state = await dependencies.replica.state
        guard !state.machines.classes.isEmpty else { return [] }
        let spent = state.spendings(at: dependencies.now())
        let now = dependencies.now()
        let shortfalls = state.budgetShortfalls(at: now)
        var lines: [String] = []
        for settings in state.machines.classes where isShown(settings) {
            let name = settings.name
            let history = state.machines.histories[settings.name]
            if settings.maximum > 0, let blocker = state.blocker(to: settings) { lines.append(blocker) }
            // Stop reporting a failure 15 minutes after its backoff ended. With no new attempt in that time, the class
            // is not needed.
            if let history, let complaint = history.complaint, now.seconds < history.pausedUntil + 900 {
                lines.append("Class \(name) tries again with exponential backoff. \(complaint)")
            }
            let budgets = [
                ("day", settings.dayBudget, spent[name]?.day), ("month", settings.monthBudget, spent[name]?.month),
            ]
            // An exhausted budget is reported below.
            if let line = shortfalls[name], budgets.allSatisfy({ $0.2 ?? 0 < $0.1 ?? .infinity }) { lines.append(line) }
            for case (let period, let budget?, let amount?) in budgets where amount >= 0.8 * budget {
                let excess =
                    amount > 1.01 * budget ? " It is exceeded by \(settings.formatMoney(amount - budget))." : ""
                lines.append(
                    "Class \(name) has spent \(amount < budget ? "most" : "all") of its "
                        + "\(settings.formatMoney(budget)) for the \(period), "
                        + "and runs only its minimum once that is spent.\(excess) Raise the budget with `godwit scale set \(name)`."
                )
            }
        }
        guard let term = await dependencies.replica.leadingTerm else { return lines }
        let problems = (scalingState.with(term) { $0.problems } ?? [:]).sorted { $0.key < $1.key }.map(\.value)
        return lines
            + problems.filter { state.machines.settings($0.className).map(isShown) == true }.prefix(20).map(\.text)
    }

    /// A dry run of the autoscaler, which ignores `scale pause`.
    private func plan(_ state: ClusterState) async throws -> [String] {
        guard let term = await dependencies.replica.leadingTerm,
            case (var plan, var observation)? = scalingState.with(term, { ($0.plan, $0.observation) })
        else {
            throw RPCFailure(
                .unavailable,
                "only the leader has a plan, and node \(dependencies.nodeInfo.node) knows no leader; try again"
            )
        }
        observation.ignoresPauses = true
        return plan.reconcile(at: state, observation, now: dependencies.now()) { "0" }.explanations
    }

    /// The autoscaler's events from the audit log, limited to `classes` unless that is nil.
    private func events(
        about name: String,
        of classes: Set<String>?,
        _ state: ClusterState,
        limit: UInt32
    ) throws -> [WireScaleEvent] {
        let table = state.machines
        let node = NodeID(rawValue: name)
        var names: Set = [name]
        if !name.isEmpty, !table.classes.contains(where: { $0.number(of: node) != nil }) {
            let own = try table.requireClass(name).name
            names.formUnion(table.all.filter { $0.className == own }.map(\.name.rawValue))
        }
        let entries = state.audit.filter { entry in
            guard entry.by == MachineTable.author else { return false }
            if let classes, !classes.contains(entry.reason?.names["class"] ?? "") { return false }
            if name.isEmpty { return true }
            guard let reason = entry.reason else { return LegacyMessages.mentions(names, in: entry.what) }
            return !names.isDisjoint(with: [reason.node?.rawValue, reason.names["class"]].compactMap(\.self))
        }
        return entries.suffix(Int(limit)).map { entry in
            .with {
                $0.timeUnixSeconds = entry.time.seconds
                $0.sentence = entry.what
            }
        }
    }
}
