import ClusterModel
import ControlMessages
import HTTPServer
import Methods
import NIOHTTP1
import SwiftProtobuf
import Transport

extension Endpoint {
    static var jobs: [Endpoint] {
        [
            Endpoint(.GET, "/jobs", .jobSearch, "Search jobs"),
            Endpoint(.GET, "/job-list", .jobList, "List jobs and their children") {
                if $0.pageSize == 0 { $0.pageSize = 250 }
            },
            Endpoint(.GET, "/jobs/{job}", .jobShow, "Show a job"),
            Endpoint(.GET, "/jobs/{job}/explain", .jobExplain, "Show a job's history"),
            Endpoint(.GET, "/jobs/{job}/graph", .jobGraph, "Show a job's dependencies"),
            Endpoint(.GET, "/jobs/{job}/watch", .jobWatch, "Watch a job"),
            Endpoint(.GET, "/jobs/{job}/logs", .jobLogs, "Read or follow a job's log"),
            Endpoint(.POST, "/jobs/{job}/cancel", .jobCancel, "Cancel a job"),
            Endpoint(.POST, "/jobs/{job}/checkpoint", .jobCheckpoint, "Checkpoint a job"),
            Endpoint(.POST, "/jobs/{job}/restore", .jobRestore, "Restore a job"),
            Endpoint(.POST, "/jobs/{job}/resize", .jobResize, "Resize a job"),
            Endpoint(.POST, "/jobs/{job}/migrate", .jobMigrate, "Migrate a job"),
            Endpoint(.POST, "/jobs/{job}/restart", .jobRestart, "Restart a job"),
            Endpoint(.POST, "/jobs/{job}/continue", .jobContinue, "Continue an ended job from its checkpoint"),
            Endpoint(.POST, "/jobs/{job}/accept", .jobAccept, "Accept a result that is in doubt"),
            Endpoint(.POST, "/jobs/{job}/trigger", .jobTrigger, "Start a run of a schedule"),
            control("hold", "Hold a job"),
            control("release", "Release a job"),
            control("pause", "Pause a job"),
            control("resume", "Resume a job"),
            control("update", "Update a job"),
            Endpoint(.POST, "/job-actions", .jobSteer, "Hold, release, pause, resume or update many jobs"),
        ]
    }

    static var checkpointsAndOutput: [Endpoint] {
        let checkpoint = "/jobs/{job}/checkpoints/{generation}"
        return [
            Endpoint(.GET, "/checkpoints", .checkpointList, "List checkpoints"),
            Endpoint(.GET, "/jobs/{job}/checkpoints", .checkpointList, "List a job's checkpoints"),
            Endpoint(.GET, checkpoint, .checkpointShow, "Show a checkpoint"),
            Endpoint(.DELETE, checkpoint, .checkpointRemove, "Remove a checkpoint"),
            Endpoint(.POST, checkpoint + "/verify", .checkpointVerify, "Verify a checkpoint"),
            Endpoint(.GET, "/outputs", .keptList, "List kept output", fields: ["job"]),
            Endpoint(.POST, "/outputs/{job}/retry", .keptRetry, "Store kept output"),
            Endpoint(.DELETE, "/outputs/{job}", .keptDiscard, "Discard kept output", fields: []),
            Endpoint(.GET, "/secrets", .secretList, "List secrets"),
            Endpoint(.DELETE, "/secrets/{name}", .secretRemove, "Remove a secret"),
        ]
    }

    static var services: [Endpoint] {
        let service = "/services/{service}"
        return [
            Endpoint(.GET, "/services", .serviceList, "List services"),
            Endpoint(.GET, service, .serviceShow, "Show a service"),
            Endpoint(
                .POST,
                service + "/events",
                "Tell a service that its git branch has changed",
                calls: [Method.serviceNotify.descriptor],
                body: .bytes,
                output: .json([WireServiceNotifyReply.self])
            ) { (request: WireServiceNotifyRequest, call) in
                // An event only makes the cluster list the branch, so its body is discarded.
                try await call.forEachChunk(limit: 32 << 20) { _ in }
                return try .json(await call.agent.call(.serviceNotify, request))
            }.acceptingBasicAuth(),
            Endpoint(.DELETE, service, .serviceChange, "Remove a service", fields: []) { $0.remove = true },
            Endpoint(.POST, service + "/scale", .serviceChange, "Scale a service", fields: ["scale"]) {
                guard case .scale = $0.change else {
                    throw APIError(.badRequest, #"send the bounds, as in {"scale": {"minimum": 2, "maximum": 5}}"#)
                }
            },
            Endpoint(.POST, service + "/restart", .serviceChange, "Restart a service", fields: []) {
                $0.restart = true
            },
            Endpoint(.POST, service + "/promote", .serviceChange, "Promote a canary", fields: []) { $0.promote = true },
            Endpoint(.POST, service + "/rollback", .serviceChange, "Roll back a service", fields: ["rollBackTo"]) {
                $0.change = .rollBackTo($0.rollBackTo)
            },
        ]
    }

    /// Declares a control endpoint for one job.
    ///
    /// The RPC method acts on many jobs and lists the refusals in a successful reply. For a single job, this endpoint
    /// converts a refusal into an error response.
    private static func control(_ verb: String, _ summary: String) -> Endpoint {
        let isUpdate = verb == "update"
        let settings = [
            "priority", "account", "queue", "reservation", "longestRunSeconds", "atOnce", "deadline",
            "utcOffsetMinutes",
            "cpuSeconds", "runSeconds", "allowInfeasible",
        ]
        return Endpoint(
            isUpdate ? .PATCH : .POST,
            "/jobs/{job=jobs}" + (isUpdate ? "" : "/" + verb),
            summary,
            calls: [Method.jobSteer.descriptor],
            body: .json,
            fields: isUpdate ? settings : [],
            output: .json([WireJobSteerReply.self])
        ) { (input: WireJobSteerRequest, call) in
            var request = input
            request.verb = verb
            request.jobs = Array(input.jobs.suffix(1))
            let reply = try await call.agent.call(.jobSteer, request)
            guard reply.changedCount + reply.unchangedCount == 0, let refusal = reply.refusals.first else {
                return try .json(reply)
            }
            let reason = reply.refusalReasons.first.flatMap { Reason($0) }
            let code = RPCFailure.Code.allCases.first { $0.reason.code == reason?.code }
            throw RPCFailure(code ?? .conflict, refusal, reason: reason)
        }
    }
}
