/// A section of the configuration, in the order of the file.
package enum ConfigurationSection: String, Sendable, CaseIterable {
    case identity, listen, cluster, gossip, folders, cgroup, network, programs, metrics, sampling, qos, checkpoints,
        images,
        containerLogs, log
    case machines, notify, shutdown, limits

    /// How variables of the environment for this section begin: `GODWIT_CONTAINER_LOGS_`.
    var variablePrefix: String { "GODWIT_\(screaming(rawValue))_" }

    /// What the section is about, one line.
    package var summary: String {
        switch self {
        case .identity: "Who this agent is. Site and role are what the certificate says, not what is written here."
        case .listen: "Where the control plane listens, for users and for other agents (TLS 1.3, client certificates)."
        case .cluster: "The cluster that this agent belongs to. Which one it is says the certificate."
        case .gossip: "How agents notice that one of them is gone (UDP, the port of the control plane)."
        case .folders: "Where the agent keeps things. Folders are made when they are missing."
        case .cgroup: "Where containers stand in the cgroup tree."
        case .network: "The network of containers that ask for an address of their own (`network` in a job)."
        case .programs: "Programs that the agent runs. A name without / is looked for in PATH."
        case .metrics: "Prometheus metrics. They are not protected: keep them on a loopback address."
        case .sampling: "How often CPU time, memory and devices are read."
        case .qos: "How CPU is given to jobs."
        case .checkpoints: "Checkpoints that are kept on this node."
        case .images: "Container images that are kept on this node."
        case .containerLogs: "Standard output and error of containers."
        case .log: "The agent's own log, on standard error."
        case .machines: "Machines that come and go (`godwit scale`)."
        case .notify:
            "Where the ends of jobs may be told. The leader sends, so set the same on all agents that may vote."
        case .shutdown: "How the agent ends. Containers outlive it; its next start takes them over."
        case .limits: "Bounds of what the agent takes on."
        }
    }
}

/// A key in capitals with `_` between its words: `controlPeriod` -> `CONTROL_PERIOD`.
func screaming(_ key: String) -> String {
    key.map { $0.isUppercase ? "_\($0)" : $0.uppercased() }.joined()
}
