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
            Endpoint(.GET, "/workspaces", .workspaceList, "List work spaces and their templates"),
            Endpoint(.GET, workspacePath, .workspaceShow, "Show a work space", fields: ["waitSeconds"]),
            Endpoint(.PUT, workspacePath, .workspaceOpen, "Create or wake a work space"),
            Endpoint(.POST, workspacePath + "/stop", .workspaceStop, "Let a work space sleep", fields: []) {
                $0.remove = false
            },
            Endpoint(.DELETE, workspacePath, .workspaceStop, "Remove a work space", fields: []) { $0.remove = true },
            Endpoint(
                .POST,
                workspacePath + "/link",
                "Get a one-time link to a work space",
                calls: [Method.workspaceShow.descriptor],
                fields: [],
                output: .json([WireWorkspaceLink.self]),
                handler: workspaceLink
            ),
            Endpoint(
                .POST,
                "/workspace-templates",
                .workspaceTemplate,
                "Store a work space template",
                fields: ["text"]
            ),
            Endpoint(
                .DELETE,
                "/workspace-templates/{name=remove}",
                .workspaceTemplate,
                "Remove a work space template",
                fields: []
            ),
        ]
    }

    private static func workspaceLink(_ request: WireWorkspaceShowRequest, _ call: APICall) async throws -> Response {
        // A route with a login sends browsers to the same view of the page, with a name that no work space can have.
        if let signIn = RouteSignIn(request.workspace) {
            let url = try await link(for: signIn, call)
            return try .json(WireWorkspaceLink.with { $0.url = url })
        }
        let url = try call.server.workspaces.link(to: await call.agent.call(.workspaceShow, request), call)
        return try .json(WireWorkspaceLink.with { $0.url = url })
    }
}
