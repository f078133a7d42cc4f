package import JobModel
import StateCore

// The templates from which users may make workspaces.
extension AccessPolicy {
    private static let templateLimits = (count: 32, bytes: 16 << 10)

    /// The workspace templates, sorted by name.
    package var workspaceTemplates: [WorkspaceTemplate] { templates }

    /// Stores a template, and returns the message for the audit log.
    mutating func store(_ template: WorkspaceTemplate) throws(Refusal) -> String {
        let others = workspaceTemplates.filter { $0.name != template.name }
        let limits = Self.templateLimits
        guard template.text.utf8.count <= limits.bytes else {
            throw Refusal(
                .invalid,
                "A template has at most \(limits.bytes >> 10) KiB. Move its scripts into the image."
            )
        }
        guard others.count < limits.count else {
            throw Refusal(.exhausted, "A cluster has at most \(limits.count) templates. Remove one first.")
        }
        templates = (others + [template]).sorted { $0.name < $1.name }
        return "Workspace template '\(template.name)' is stored."
    }

    mutating func removeTemplate(_ name: String) throws(Refusal) -> String {
        let others = workspaceTemplates.filter { $0.name != name }
        guard others.count < workspaceTemplates.count else {
            throw Refusal(.notFound, "There is no such template. `godwit workspace template list` shows them all.")
        }
        templates = others
        return "Workspace template '\(name)' is removed."
    }
}
