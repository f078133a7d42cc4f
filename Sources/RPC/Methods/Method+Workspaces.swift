package import ControlMessages
import TLS

extension Method<WireWorkspaceOpenRequest, WireWorkspace> {
    /// Wakes a workspace of the caller, or creates it from a template.
    package static let workspaceOpen = Self(
        .workspaceOpen,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource,
        idempotentForm: { $0 },
        timeout: { _ in .seconds(90) }
    )
}

extension Method<WireWorkspaceListRequest, WireWorkspaceListReply> {
    /// The caller's workspaces, and the templates.
    package static let workspaceList = Self(
        .workspaceList,
        routing: .leaderOrLocal,
        permission: .user(.submit),
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireWorkspaceShowRequest, WireWorkspace> {
    /// Returns one workspace, and can also report to the leader that it is in use.
    package static let workspaceShow = Self(
        .workspaceShow,
        routing: .leaderOrLocal,
        permission: .user(.submit),
        on: .ownResource,
        idempotentForm: { $0 }
    )
}

extension Method<WireWorkspaceStopRequest, WireWorkspace> {
    /// Suspends a workspace to a checkpoint, or removes it.
    package static let workspaceStop = Self(
        .workspaceStop,
        routing: .leader,
        permission: .user(.submit),
        on: .ownResource
    )
}

extension Method<WireWorkspaceTemplateRequest, WireWorkspaceTemplate> {
    /// Stores or deletes a template.
    package static let workspaceTemplate = Self(
        .workspaceTemplate,
        routing: .leader,
        permission: .user(.admin)
    )
}
