/// A section of the configuration, in the order of the file.
package enum ConfigurationSection: String, Sendable, CaseIterable {
    case identity, listen, cluster, gossip, folders, cgroup, network, programs, metrics, https, ingress, acme
    case sampling, qos, checkpoints, images, containerLogs, gpus, log
    case machines, batch, aws, notify, shutdown, limits

    /// The prefix of this section's environment variables, such as `GODWIT_CONTAINER_LOGS_`.
    var variablePrefix: String { "GODWIT_\(upperSnakeCase(rawValue))_" }

    /// A one-line description of the section.
    package var summary: String {
        switch self {
        case .identity: "The agent's identity. Its site and role come from the certificate."
        case .listen: "Where the control plane listens, for users and for other agents (TLS 1.3, client certificates)."
        case .cluster: "Cluster membership. The cluster's name comes from the certificate."
        case .gossip: "Failure detection between agents (UDP, on the control plane's port)."
        case .folders: "The agent's folders. They are created if missing."
        case .cgroup: "The containers' place in the cgroup tree."
        case .network: "The bridge network for containers that request their own address (`network` in a job file)."
        case .programs: "Programs that the agent runs. A name without / is looked up in PATH."
        case .metrics: "Prometheus metrics. They are not protected: keep them on a loopback address."
        case .https: "Metrics of the whole cluster over HTTPS, for Prometheus with a user's certificate."
        case .ingress: "With either port set, this node runs HAProxy and serves the routes of all services."
        case .acme:
            "Certificates for routes with `tls: acme`. The leader orders them with lego, so use the same values on "
                + "all eligible voters."
        case .sampling: "How often CPU time, memory and devices are sampled."
        case .qos: "How CPU is allocated to jobs."
        case .checkpoints: "Checkpoints that are kept on this node."
        case .images: "Container images that are kept on this node."
        case .containerLogs: "Standard output and error of containers."
        case .gpus: "The GPUs of this node."
        case .log: "The agent's own log, on standard error."
        case .machines: "Autoscaling (`godwit scale`)."
        case .batch:
            "The batch system, such as Slurm, to which an agent on a login node submits pilots and mirrored jobs."
        case .aws: "With a budget, this node sends calls of functions with `runOn` to AWS Lambda and AWS Batch."
        case .notify:
            "Allowed destinations of job notifications. The leader sends them, so use the same values on all "
                + "eligible voters."
        case .shutdown:
            "Shutdown. Containers keep running when the agent stops, and it adopts them when it starts again."
        case .limits: "Limits on jobs, connections and storage."
        }
    }
}

/// A key in capitals with `_` between its words: `controlPeriod` -> `CONTROL_PERIOD`.
func upperSnakeCase(_ key: String) -> String {
    key.map { $0.isUppercase ? "_\($0)" : $0.uppercased() }.joined()
}
