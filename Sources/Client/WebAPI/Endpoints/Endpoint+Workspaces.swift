import ClusterModel
import ControlMessages
import HTTPServer
import Methods
import NIOHTTP1
import SwiftProtobuf

extension Endpoint {
    static var workspaces: [Endpoint] {
        let workspacePath = "/workspaces/{workspace}"
        return [
            Endpoint(.GET, "/workspaces", .workspaceList, "List workspaces and their templates"),
            Endpoint(.GET, workspacePath, .workspaceShow, "Show a workspace", fields: ["waitSeconds"]),
            Endpoint(.PUT, workspacePath, .workspaceOpen, "Create or wake a workspace"),
            Endpoint(.POST, workspacePath + "/stop", .workspaceStop, "Let a workspace sleep", fields: []) {
                $0.remove = false
            },
            Endpoint(.DELETE, workspacePath, .workspaceStop, "Remove a workspace", fields: []) { $0.remove = true },
            Endpoint(
                .POST,
                workspacePath + "/link",
                "Get a one-time link to a workspace",
                calls: [Method.workspaceShow.descriptor],
                fields: [],
                output: .json([WireWorkspaceLink.self]),
                handler: workspaceLink
            ),
            Endpoint(
                .POST,
                "/workspace-templates",
                .workspaceTemplate,
                "Store a workspace template",
                fields: ["text"]
            ),
            Endpoint(
                .DELETE,
                "/workspace-templates/{name=remove}",
                .workspaceTemplate,
                "Remove a workspace template",
                fields: []
            ),
        ]
    }

    private static func workspaceLink(_ request: WireWorkspaceShowRequest, _ call: APICall) async throws -> Response {
        // A route with a login sends browsers to the same view of the page, with a name that no workspace can have.
        if let signIn = RouteSignIn(request.workspace) {
            let url = try await link(for: signIn, call)
            return try .json(WireWorkspaceLink.with { $0.url = url })
        }
        let url = try call.server.workspaces.link(to: await call.agent.call(.workspaceShow, request), call)
        return try .json(WireWorkspaceLink.with { $0.url = url })
    }
}
