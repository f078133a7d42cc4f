import ClusterModel
import ControlMessages
import HTTPServer
import JobClient
import Methods
import NIOHTTP1
import SwiftProtobuf
import WebMessages

extension Endpoint {
    static var projects: [Endpoint] {
        [
            Endpoint(
                .GET,
                "/projects/{project}",
                "Name the dataset to which a project is uploaded",
                calls: [Method.jobSubmit.descriptor],
                fields: ["fetch"],
                output: .json([WireProjectReply.self])
            ) { (request: WireProjectRequest, call) in
                try await call.requireSubmitRole()
                let dataset = try Project(request).dataset(.code, of: call.agent.user)
                return try .json(WireProjectReply.with { $0.dataset = dataset.rawValue })
            },
            Endpoint(
                .POST,
                "/projects/{project}/runs",
                "Run a job in a copy of an uploaded project",
                calls: [Method.jobSubmit.descriptor, Method.imageList.descriptor],
                body: .jobFile,
                status: .created,
                output: .json([WireProjectRunReply.self, WireRemarks.self]),
                handler: run
            ).passingIdempotencyKey(),
            Endpoint(
                .GET,
                "/jobs/{job}/results",
                "Name the version of a dataset that a job has written",
                calls: [Method.datasetLineage.descriptor, Method.jobShow.descriptor],
                output: .json([WireJobResults.self])
            ) { (request: WireJobResultsRequest, call) in
                try .json(await call.agent.results(of: request.job))
            },
        ]
    }

    @Sendable private static func run(_ request: WireProjectRequest, _ call: APICall) async throws -> Response {
        try await call.requireSubmitRole()
        guard request.version > 0 else {
            throw APIError(.badRequest, "upload the project first, and give its number as the parameter version")
        }
        let project = try Project(request)
        let file = try await JobFileUpload(.with { $0.utcOffsetMinutes = request.utcOffsetMinutes }, call)
        var submission = file.submission
        submission.isFollowed = request.isFollowed
        var origin = FolderOrigin()
        origin.gitVersion = { request.gitVersion }
        origin.workspace = { request.workspace.isEmpty ? nil : (request.workspace, request.member) }
        let reply = try await submission.run(
            project,
            version: Int(request.version),
            origin: origin,
            allowInfeasible: request.allowInfeasible,
            idempotencyKey: call.idempotencyKey
        )
        var response = try Response.json(reply, WireRemarks.with { $0.remarks = file.remarks })
        response.headers.add(name: "location", value: "\(call.server.settings.basePath)api/v1/jobs/\(reply.job.id)")
        return response
    }
}

extension Project {
    fileprivate init(_ request: WireProjectRequest) throws {
        try self.init(folderName: request.project, fetching: request.fetch)
    }
}
