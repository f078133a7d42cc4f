package import Certificates
package import Cluster
import ControlMessages
package import JobModel
package import Jobs
package import Logging
import Methods
package import Peers
package import Replication
import ServiceLifecycle
package import Storage
package import SubsystemCore
import SwiftProtobuf

// Each function builds the handlers of one group of RPC methods, passing them only the dependencies that they use.
extension Subsystem {
    /// Submits, plans and restarts jobs, applies services, and starts the runs of schedules.
    package static func submissions(
        _ submissions: Submissions,
        services: ServiceHandlerDependencies = ServiceHandlerDependencies()
    ) -> Subsystem {
        let submit = submissions.handler
        let restart = RestartHandler(
            replica: submit.replica,
            lookup: submissions.lookup,
            checks: submit.checks,
            secrets: submit.secrets,
            submitter: submit.submitter,
            deadlines: DeadlineGuard(replica: submit.replica, controller: submit.controller, now: submit.now),
            now: submit.now
        )
        let routes = [
            submit.routes, restart.routes, ContinueHandler(restarts: restart).routes,
            AcceptHandler(restarts: restart).routes,
            ServiceHandler(submitHandler: submit, dependencies: services).routes,
            TrashHandler(checks: submit.checks).routes,
        ]
        return Subsystem(
            "submissions",
            routes: routes.flatMap(\.self),
            controllers: [ScheduleController(), TrashController()]
        )
    }

    /// Cancels, holds, pauses, resizes, migrates, checkpoints and restores jobs.
    package static func jobChanges(
        on node: LocalNodeInfo,
        lookup: JobLookup,
        controller: NodeController,
        liveness: Liveness,
        link: (any PeerLink)? = nil,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let replica = lookup.replica
        let deadlines = DeadlineGuard(replica: replica, controller: controller, now: now)
        let routes = [
            CancelHandler(replica: replica, lookup: lookup, now: now).routes,
            JobControlHandler(replica: replica, lookup: lookup, deadlines: deadlines, now: now).routes,
            ResizeHandler(
                node: node,
                replica: replica,
                controller: controller,
                lookup: lookup,
                deadlines: deadlines,
                now: now,
                link: link
            ).routes,
            MigrateHandler(replica: replica, lookup: lookup, liveness: liveness, deadlines: deadlines, now: now).routes,
            RestoreHandler(replica: replica, lookup: lookup, liveness: liveness, deadlines: deadlines, now: now).routes,
        ]
        return Subsystem("changes", routes: routes.flatMap(\.self))
    }

    /// Lists, shows and explains jobs, and sends their output.
    package static func jobQueries(
        on node: LocalNodeInfo,
        lookup: JobLookup,
        summaries: JobSummaries,
        secrets: JobSecrets,
        topics: [PageTopic],
        store: any StateStoring,
        output: any LogSource,
        copies: OutputCopyReader? = nil,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let replica = lookup.replica
        let controller = summaries.controller
        let others = summaries.otherNodes
        let routes = [
            JobListHandler(node: node, replica: replica, controller: controller, summaries: summaries, now: now).routes,
            JobSearchHandler(node: node, replica: replica, summaries: summaries, now: now).routes,
            JobRowsHandler(replica: replica, summaries: summaries, now: now).routes,
            ChangesHandler(replica: replica, hub: lookup.hub, liveness: summaries.liveness, topics: topics).routes,
            JobDetailHandler(
                node: node,
                replica: replica,
                controller: controller,
                store: store,
                summaries: summaries,
                liveness: summaries.liveness,
                secrets: secrets,
                otherNodes: others,
                now: now
            ).routes,
            WorkerLookupHandler(replica: replica, now: now).routes,
            GraphHandler(replica: replica, lookup: lookup, now: now).routes,
            OutputHandler(
                node: node,
                replica: replica,
                containerLogs: output,
                copies: copies,
                otherNodes: others,
                now: now
            ).routes,
        ]
        return Subsystem("queries", routes: routes.flatMap(\.self))
    }

    /// Lists, verifies, removes, exports and imports checkpoints.
    package static func checkpoints(
        on node: LocalNodeInfo,
        lookup: JobLookup,
        checks: AdmissionChain,
        access: CheckpointAccess? = nil,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let replica = lookup.replica
        let catalog = CheckpointHandler(node: node, replica: replica, lookup: lookup, checkpoints: access, now: now)
        let archives = CheckpointArchiveHandler(
            node: node,
            replica: replica,
            lookup: lookup,
            checks: checks,
            secrets: checks.secrets,
            checkpoints: access,
            logger: logger,
            now: now
        )
        return Subsystem("checkpoints", routes: catalog.routes + archives.routes)
    }

    /// Shows nodes, members and the audit log, and takes nodes out of service.
    package static func nodes(
        on node: LocalNodeInfo,
        replica: Replica,
        summaries: JobSummaries,
        resources: ResourceMonitor,
        departure: DepartureService? = nil,
        problems: AgentProblems? = nil,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let liveness = summaries.liveness
        let nodes = NodeHandler(
            node: node,
            replica: replica,
            controller: summaries.controller,
            resources: resources,
            liveness: liveness,
            summaries: summaries,
            gossip: liveness.gossip,
            otherNodes: summaries.otherNodes,
            now: now
        )
        var services: [any Service] = []
        if let problems, let reports = liveness.leader?.reports {
            services.append(NodeReporter(problems: problems, reports: reports) { await nodes.wireNode() })
        }
        let routes = [
            nodes.routes,
            NodeAdminHandler(node: node, replica: replica, leader: liveness.leader, departure: departure, now: now)
                .routes,
            MembersHandler(node: node, replica: replica, gossip: liveness.gossip, leader: liveness.leader).routes,
            EventsHandler(replica: replica).routes,
        ]
        return Subsystem("nodes", routes: routes.flatMap(\.self), services: services)
    }

    /// Answers `godwit status`, and the echo with which clients test a connection.
    package static func status(
        on node: LocalNodeInfo,
        replica: Replica,
        summaries: JobSummaries,
        problems: AgentProblems,
        trust: TrustView? = nil,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let status = StatusHandler(
            node: node,
            replica: replica,
            controller: summaries.controller,
            liveness: summaries.liveness,
            summaries: summaries,
            agentProblems: problems,
            trust: trust,
            otherNodes: summaries.otherNodes,
            now: now
        )
        let echo = Route(inline: .echo) { request, _ in .with { $0.payload = request.payload } }
        return Subsystem("status", routes: status.routes + [echo])
    }

    /// Manages certificate authorities, revocations and the gossip keyring.
    package static func trust(
        on node: LocalNodeInfo,
        replica: Replica,
        view: TrustView? = nil,
        leader: Leadership? = nil,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        let routes = [
            AuthorityHandler(node: node, replica: replica, trust: view, now: now).routes,
            RevocationHandler(replica: replica, trust: view, leader: leader, now: now).routes,
            KeyringHandler(replica: replica, now: now).routes,
        ]
        return Subsystem("trust", routes: routes.flatMap(\.self))
    }

    /// Manages accounts, queues, reservations and node labels.
    package static func shares(
        replica: Replica,
        controller: NodeController,
        now: @escaping @Sendable () -> Timestamp
    ) -> Subsystem {
        Subsystem("shares", routes: ShareHandler(replica: replica, controller: controller, now: now).routes)
    }
}
