import SubsystemCore
package import ClusterModel
import ClusterState
import LinuxSystem
import Logging
package import Replication
import ServiceLifecycle
import Tunnels

/// Reconciles this machine's network with the replicated state, and reports its readiness and problems.
///
/// Each pass derives a `NetworkPlan` and applies it: first the firewalls, then the interfaces within the site, then the
/// other parts. No interface is created before its firewall is in place. Reports are proposed in the background, so
/// passes continue without a leader.
package actor NetworkService: Service {
    /// How often the kernel's configuration is compared with an unchanged plan, to undo changes by other programs.
    private static let resyncPeriod = Duration.seconds(5)

    let context: NetworkContext
    private let hub: ChangeHub
    private let underlay: @Sendable () throws -> IPAddress?
    private let firewalls: [any NetworkReconciler]
    private let reconcilers: [any NetworkReconciler]

    private var site: SiteInterfaces
    private var failover: GatewayFailover?
    /// Gives a full replica the same network view that the leader sends to other nodes.
    private var index = NetworkIndex()
    private var planInputs: (view: NetworkView, hosted: [PlacedAddress], isPrivate: Bool, sharing: Set<AccountID>)?
    /// Whether an earlier agent has configured the kernel, and no leader has confirmed this agent's view since.
    private var awaitsLeader: Bool
    private var plan: NetworkPlan?
    private var lastApplied: (plan: NetworkPlan, at: ContinuousClock.Instant)?
    private var hasLeftovers: Bool
    private var address: IPAddress?
    private var reportTask: Task<Void, Never>?
    /// Why this node's network report could not be written to the replicated state.
    private(set) var reportProblem: String?

    /// The firewalls are applied before any interface is created, and the other reconcilers afterwards.
    ///
    /// `underlay` returns this node's address in its site, and is called in every pass.
    package init(
        _ context: NetworkContext,
        hub: ChangeHub,
        firewalls: [any NetworkReconciler],
        reconcilers: [any NetworkReconciler],
        underlay: @escaping @Sendable () throws -> IPAddress?
    ) {
        self.context = context
        self.hub = hub
        self.firewalls = firewalls
        self.reconcilers = reconcilers
        self.underlay = underlay
        site = SiteInterfaces(context.kernel)
        hasLeftovers = context.forwarding.hasSaved
        awaitsLeader = hasLeftovers
    }

    /// Creates the bridge before the node's jobs are resumed, since they need it after a reboot.
    package func prepare() async {
        let state = await currentState()
        guard state.network.settings != nil else { return }
        replan(state)
        if let plan { _ = await applyPlan(plan, state) }
    }

    private func currentState() async -> ClusterState {
        if awaitsLeader, case let status = await context.replica.status, !status.isView || status.leader != nil {
            awaitsLeader = false
        }
        return await context.replica.state
    }

    package func run() async {
        let subscription = hub.subscribe(toAll: true)
        defer { subscription.end() }
        await cancelWhenGracefulShutdown { await self.follow(subscription) }
        reportTask?.cancel()
        await failover?.handOver()
    }

    private func follow(_ subscription: ChangeHub.Subscription) async {
        var timer: Task<Void, any Error>?
        defer { timer?.cancel() }
        subscription.wake()
        for await _ in subscription.changes {
            timer?.cancel()
            _ = subscription.takeChangedJobs()
            let isEnabled = await reconcile()
            // While the network is disabled, a busy cluster causes at most ten passes a second.
            if !isEnabled { try? await Task.sleep(for: .milliseconds(100)) }
            guard isEnabled || hasLeftovers else { continue }
            timer = Task(name: "network.timer") {
                try await Task.sleep(for: .seconds(1))
                subscription.wake()
            }
        }
    }

    /// Runs one pass, and returns whether the network is enabled.
    private func reconcile() async -> Bool {
        let state = await currentState()
        // A view that has not arrived yet does not mean that the network is disabled.
        if awaitsLeader, state.network.settings == nil { return false }
        guard state.network.settings != nil, state.node(context.nodeInfo.node)?.state != .left else {
            await remove()
            return false
        }
        replan(state)
        var isReady = false
        var problems = [String]()
        if let plan {
            problems = await applyPlan(plan, state)
            if failover != nil {
                isReady = problems.isEmpty && site.isSubnetFree
                problems += await runReconcilers(reconcilers, plan, state) + site.problems + (failover?.problems ?? [])
            }
        }
        report(isReady: isReady, problems: problems, state)
        return true
    }

    /// Updates the plan if anything has changed that concerns this node.
    private func replan(_ state: ClusterState) {
        let node = context.nodeInfo.node
        if state.isView { index = NetworkIndex() } else { index.update(to: state) }
        let inputs = (
            view: state.isView ? state.networkView : index.view(for: node), hosted: state.hostedContainers(on: node),
            isPrivate: state.access.isEnforced(.privacy), sharing: state.sharingAccounts
        )
        if planInputs.map({ $0 != inputs }) ?? true { plan = state.networkPlan(of: node, from: inputs.view) }
        planInputs = inputs
        plan?.mayBeOutdated = awaitsLeader
    }

    private func runReconcilers(
        _ parts: [any NetworkReconciler],
        _ plan: NetworkPlan,
        _ state: ClusterState
    ) async -> [String] {
        var problems: [String] = []
        for part in parts {
            do { try await part.reconcile(plan, state) } catch { problems.append("\(error)") }
        }
        return problems
    }

    /// Applies the firewalls and the site's interfaces, and returns the problems that keep containers from joining.
    private func applyPlan(_ plan: NetworkPlan, _ state: ClusterState) async -> [String] {
        var problems: [String] = []
        do {
            if lastApplied?.plan.localMember.address != plan.localMember.address {
                try site.requireNoConflicts(for: plan)
                try context.forwarding.saveOriginal()
                hasLeftovers = true
            }
            problems = await runReconcilers(firewalls, plan, state)
            // Never create interfaces without a firewall. Existing ones stay protected by the previous rules.
            if problems.isEmpty || failover != nil { try configureSite(plan) }
        } catch {
            lastApplied = nil
            problems.append("\(error)")
        }
        return problems.map { $0 + " Until then its containers get no address; `godwit forward` works." }
    }

    private func configureSite(_ plan: NetworkPlan) throws {
        var known = lastApplied.flatMap { $0.at.duration(to: .now) < Self.resyncPeriod ? $0.plan : nil }
        guard known != plan else { return }
        known?.containers = plan.containers
        known?.services = plan.services
        known?.serviceOwners = plan.serviceOwners
        if known != plan {
            try site.configure(plan)
            try context.forwarding.enable()
            lastApplied = (plan, .now)
        }
        // Update the failover before setting routes. A former gateway may still hold the site's floating address, and
        // the kernel refuses a route whose next hop is a local address.
        if let failover, failover.address == plan.localMember.address {
            failover.update(plan, floatingInterfaces: site.floatingInterfaces)
        } else {
            failover?.stop()
            failover = try GatewayFailover(context, plan, floatingInterfaces: site.floatingInterfaces)
        }
        if !plan.mayBeOutdated { try site.applyRoutes(plan) }
        lastApplied?.plan = plan
    }

    /// Proposes a changed report in the background, because passes must not wait for a leader.
    private func report(isReady: Bool, problems: [String], _ state: ClusterState) {
        guard reportTask == nil, !Task.isCancelled else { return }
        do { address = try underlay() } catch { reportProblem = "\(error). Set cluster.advertise." }
        guard let address else { return }
        var report = NetworkReport(node: context.nodeInfo.node, site: context.nodeInfo.site, underlay: address)
        let limits = NetworkReport.limits
        report.isReady = isReady
        report.setPublicAddresses(among: Machine.addresses().compactMap { IPAddress($0) })
        report.problems = problems.prefix(limits.count).map { String($0.unicodeScalars.prefix(limits.length)) }
        let known = state.network.attachment(of: report.node)?.report
        guard report != known else { return reportProblem = nil }
        for problem in report.problems where known?.problems.contains(problem) != true {
            context.logger.warning("network.problem", metadata: ["reason": "\(problem)"])
        }
        reportTask = Task(name: "network.report") {
            let outcome = try? await context.replica.propose(.network(.reportNetwork(report)))
            reportProblem = outcome == nil ? report.problems.first : outcome?.refusal?.message
            // Pause between reports, so that a flapping problem does not fill the Raft log.
            if outcome?.acceptance == nil || known != nil { try? await Task.sleep(for: .seconds(1)) }
            reportTask = nil
            hub.publish([])
        }
    }

    /// Removes everything that this agent or an earlier one has created.
    package func remove() async {
        index = NetworkIndex()
        planInputs = nil
        plan = nil
        lastApplied = nil
        reportProblem = nil
        guard hasLeftovers else { return }
        failover?.stop()
        failover = nil
        // Use a separate task, so that the agent's shutdown on leaving the cluster cannot cancel the removal halfway.
        await Task(name: "network.remove") { await removeLeftovers() }.value
    }

    private func removeLeftovers() async {
        do {
            for part in reconcilers.reversed() { await part.remove() }
            try context.kernel.removeAll()
            try context.forwarding.restore()
            for part in firewalls { await part.remove() }
            try context.forwarding.deleteSaved()
            hasLeftovers = false
            context.logger.notice("network.removed")
        } catch { reportProblem = "\(error)" }
    }
}
