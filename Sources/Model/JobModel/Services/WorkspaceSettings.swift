/// The settings of a workspace, which is a single-instance service that only its owner can reach.
///
/// An idle workspace sleeps: it is checkpointed and stopped, so that its memory is preserved.
package struct WorkspaceSettings: Sendable, Codable, Equatable {
    /// The workspace's name, unique per owner.
    ///
    /// The underlying service gets a different name if this one is already taken.
    package var name: String
    /// The name of the template that it was made from.
    package var template: String
    /// The URL path that the browser opens first, optionally with a query string.
    package var path = "/"
    /// A command that exits with 0 while the workspace must not sleep.
    package var busyCommand: [String]?
    /// The datasets that its owner asked for, sorted.
    package var datasets: [String] = []

    package init(name: String, template: String) {
        self.name = name
        self.template = template
    }
}

/// An administrator's file from which users make workspaces.
package struct WorkspaceTemplate: Sendable, Codable, Equatable {
    /// The template's name, a DNS label.
    package var name: String
    /// A one-line description for users who choose a template.
    package var summary: String
    /// The file as it was written.
    package var text: String

    package init(name: String, summary: String, text: String) {
        self.name = name
        self.summary = summary
        self.text = text
    }
}

extension JobSpecification {
    /// Whether this specification belongs to a workspace, one of its versions or its instance.
    package var isWorkspace: Bool { service?.workspace != nil }
}
