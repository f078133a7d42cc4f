import ClusterModel
import ControlMessages
import Methods
import Telemetry

/// The metrics of a whole cluster, derived from the replies that the CLI shows.
struct ClusterMetrics {
    private let registry = MetricsRegistry(seriesLimit: 200_000)

    init(
        status: WireStatusReply,
        nodes: [WireNode],
        scale: WireScaleReply,
        shares: WireSharesReply,
        services: [WireService]
    ) {
        addHealth(status)
        addJobs(status, shares)
        nodes.forEach(addNode)
        addMachines(scale)
        services.forEach(addService)
    }

    /// The metrics in Prometheus's text format.
    var text: String { registry.render() }

    private typealias Labels = [(String, String)]

    private func set(_ name: String, _ value: Double, _ labels: Labels = [], _ help: String) {
        registry.setGauge("godwit_" + name, help, labels: labels, to: value)
    }

    private func set(_ name: String, _ value: some BinaryInteger, _ labels: Labels = [], _ help: String) {
        set(name, Double(value), labels, help)
    }

    private func addHealth(_ status: WireStatusReply) {
        let problems = status.problemDetails.map(Problem.init)
        set("cluster_health", Health(of: problems).nagiosExitCode, [], "0: healthy, 1: degraded, 2: critical.")
        var counts: [[String]: Int] = [:]
        for problem in problems {
            let scope = problem.isWorkloadProblem ? "workload" : "cluster"
            for node in problem.nodes.isEmpty ? [""] : problem.nodes.map(\.rawValue) {
                counts[[problem.reason.code.rawValue, problem.severity.rawValue, node, scope], default: 0] += 1
            }
        }
        for (key, count) in counts {
            let labels = Array(zip(["code", "severity", "node", "scope"], key))
            set("cluster_problems", count, labels, "Problems that godwit status lists.")
        }
        set("cluster_has_leader", status.leader.isEmpty ? 0 : 1, [], "1 if the agent knows a leader.")
        set("cluster_term", status.term, [], "The Raft term; it grows with each election.")
        // A standalone agent reports no voter counts, and counts as one healthy voter.
        let (voters, answering) = status.hasHealth ? (status.health.voterCount, status.health.votersAnswering) : (1, 1)
        set("cluster_voters", voters, [], "Nodes that vote.")
        set("cluster_voters_answering", answering, [], "Voters that answer.")
        set("cluster_capacity_vcpus", status.capacityVcpus, [], "vCPUs of all live nodes.")
        set("cluster_allocated_vcpus", status.allocatedVcpus, [], "vCPUs that are allocated to jobs.")
    }

    private func addJobs(_ status: WireStatusReply, _ shares: WireSharesReply) {
        let states = [
            ("running", status.jobsRunning), ("queued", status.jobsQueued), ("suspended", status.jobsSuspended),
            ("unknown", status.jobsUnknown),
        ]
        for (state, count) in states { set("cluster_jobs", count, [("state", state)], "Jobs that have not ended.") }
        set("cluster_jobs_at_risk", status.jobsAtRisk, [], "Jobs that are expected to miss their deadline.")
        for queue in shares.queues {
            for (state, count) in [("running", queue.runningJobs), ("queued", queue.waitingJobs)] {
                set("queue_jobs", count, [("queue", queue.name), ("state", state)], "Jobs of a queue.")
            }
        }
        for account in shares.accounts {
            let labels = [("account", account.name)]
            set("account_queued_jobs", account.waitingJobs, labels, "Jobs of an account that wait.")
            set("account_held_vcpus", account.held.vcpus, labels, "vCPUs that an account's jobs hold.")
            set("account_held_gpus", account.held.gpus, labels, "GPUs that an account's jobs hold.")
            set("account_share_ratio", account.share, labels, "An account's part of all fair-share weights.")
            set("account_usage_ratio", account.usage, labels, "An account's part of all recent usage.")
        }
    }

    private func addNode(_ node: WireNode) {
        let labels = [("node", node.name), ("site", node.site)]
        let infoLabels = [("role", node.role), ("state", node.state), ("version", node.version)]
        set("node_info", 1, labels + infoLabels, "1 for each node, with its role, state and release.")
        set("node_capacity_vcpus", node.capacityVcpus, labels, "vCPUs that a node offers to jobs.")
        // Omit the usage of an unresponsive node, because its stale values would look current.
        guard !["joining", "suspect", "lost"].contains(node.state) else { return }
        set("node_allocated_vcpus", node.allocatedVcpus, labels, "vCPUs that are allocated to a node's jobs.")
        set("node_used_vcpus", node.usedVcpus, labels, "vCPUs that a node's jobs use.")
        set("node_memory_bytes", node.memoryBytes, labels, "Memory of a node.")
        set("node_memory_used_bytes", node.memoryUsedBytes, labels, "Memory in use on a node.")
        set("node_running_jobs", node.runningJobs, labels, "Jobs that run on a node.")
        for gpu in node.gpus {
            let labels = labels + [("gpu", "\(gpu.index)"), ("model", gpu.name)]
            set("gpu_memory_bytes", gpu.memoryBytes, labels, "Memory of a GPU.")
            set("gpu_memory_used_bytes", gpu.memoryUsedBytes, labels, "Memory in use on a GPU.")
            set("gpu_memory_allocated_bytes", gpu.allocatedBytes, labels, "Memory of a GPU that jobs hold.")
            set("gpu_healthy", gpu.fault.isEmpty ? 1 : 0, labels, "1 if a GPU takes jobs.")
            // Not every driver reports utilization, temperature and power, so missing values are omitted.
            if gpu.utilization >= 0 { set("gpu_utilization_ratio", gpu.utilization, labels, "Load of a GPU, 0 to 1.") }
            if gpu.temperatureCelsius > 0 {
                set("gpu_temperature_celsius", gpu.temperatureCelsius, labels, "Temperature of a GPU.")
            }
            if gpu.powerWatts > 0 { set("gpu_power_watts", gpu.powerWatts, labels, "Power draw of a GPU.") }
        }
    }

    private func addService(_ service: WireService) {
        let labels = [("service", service.name), ("user", service.user)]
        let infoLabels = [("state", service.state), ("limit", service.scalingLimit)]
        set("service_info", 1, labels + infoLabels, "1 for each service, with its owner, state and scaling limit.")
        set("service_version", service.targetVersion, labels, "The version that new instances get.")
        set("service_desired_instances", service.desired, labels, "Instances that should be ready.")
        set("service_ready_instances", service.ready, labels, "Instances that get requests.")
        set("service_guarantee_vcpus", service.guaranteeVcpus, labels, "vCPUs that each instance is guaranteed.")
        let load = service.load
        guard load.seconds > 0 else { return }
        set("service_requests_per_second", Double(load.requests) / load.seconds, labels, "Recent requests.")
        set("service_errors_per_second", Double(load.errors) / load.seconds, labels, "Recent requests that failed.")
        set("service_requests_in_flight", load.inFlight, labels, "Requests and connections that are open.")
        set("service_requests_waiting", load.waiting, labels, "Requests that wait for an instance.")
        guard load.requests > 0 else { return }
        let percentile = [("percentile", "\(load.percentile)")]
        set("service_latency_seconds", load.latencySeconds, labels + percentile, "Latency of recent requests.")
    }

    private func addMachines(_ scale: WireScaleReply) {
        let machines = Dictionary(grouping: scale.machines, by: \.className)
        for pool in scale.classes {
            let labels = [("class", pool.name)]
            for power in ["booting", "on", "draining", "stopping", "suspended"] {
                let count = machines[pool.name]?.count { $0.power == power } ?? 0
                set("class_machines", count, labels + [("power", power)], "Machines of a class, by power state.")
            }
            set("class_maximum_machines", pool.maximum, labels, "The most machines that a class may have.")
            let currencyLabels = labels + [("currency", pool.currency)]
            set("class_machine_price", pool.price, currencyLabels, "What one machine of a class costs per hour.")
            let periods = [
                ("day", pool.spentToday, pool.hasDayBudget ? pool.dayBudget : nil),
                ("month", pool.spentThisMonth, pool.hasMonthBudget ? pool.monthBudget : nil),
            ]
            for (period, spent, budget) in periods {
                let labels = currencyLabels + [("period", period)]
                set("class_spent", spent, labels, "What a class has cost in this day or month (UTC).")
                if let budget { set("class_budget", budget, labels, "What a class may cost in a day or month.") }
            }
        }
    }
}
