package import ClusterState
package import Gossip
package import JobModel
package import Jobs
package import Peers
package import SubsystemCore
package import Telemetry

/// The steps from a user's file to a submission, for the handlers of features.
package struct Submissions: Sendable {
    /// Admits a file with its user's rights.
    package var checks: AdmissionChain { handler.checks }
    /// Encrypts and decrypts specifications.
    package var secrets: JobSecrets { handler.secrets }
    /// Finds jobs, and waits for them.
    package var lookup: JobLookup { handler.submitter.lookup }
    let handler: SubmitHandler

    package init(
        on node: LocalNodeInfo,
        lookup: JobLookup,
        checks: AdmissionChain,
        controller: NodeController,
        gossip: GossipService? = nil,
        link: (any PeerLink)? = nil,
        metrics: AgentMetrics,
        now: @escaping @Sendable () -> Timestamp
    ) {
        let replica = lookup.replica
        let submitter = FlowSubmitter(
            replica: replica,
            controller: controller,
            lookup: lookup,
            secrets: checks.secrets,
            metrics: metrics,
            now: now
        )
        handler = SubmitHandler(
            node: node,
            replica: replica,
            controller: controller,
            checks: checks,
            secrets: checks.secrets,
            forecaster: Forecaster(node: node, replica: replica, controller: controller, gossip: gossip),
            paths: PathCheck(node: node.node, replica: replica, controller: controller, link: link),
            submitter: submitter,
            metrics: metrics,
            now: now
        )
    }

    /// A submission with a new ID, which is not yet encrypted.
    package func submission(of specification: JobSpecification, by owner: UserID) -> Submission {
        handler.submitter.submission(of: specification, by: owner)
    }

    /// The reason that a submission can never start, if that is already known.
    package func infeasibility(of submission: Submission) async -> (cause: Reason.Code, message: String)? {
        await handler.infeasibility(of: [submission], checksPaths: true)
    }

    /// A warning if the job is larger than every node; otherwise empty.
    package func sizeWarning(about job: JobSpecification, of owner: UserID) async -> String {
        await handler.sizeWarning(JobFileContents(jobs: [job]), of: owner)
    }
}
