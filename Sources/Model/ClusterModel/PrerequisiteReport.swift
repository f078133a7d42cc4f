/// The result of checking one prerequisite of a machine, with the consequence and remedy if it is missing.
package struct PrerequisiteReport: Sendable, Codable, Equatable {
    /// A dotted name that begins with the component, such as `criu.lazyPages` or `cgroup.memory`.
    package var name: String
    /// Whether the prerequisite is usable.
    ///
    /// A version that is too old counts as absent.
    package var isPresent: Bool
    /// The version, path or mode that was found.
    package var detail: String
    /// One sentence on the consequence of lacking the prerequisite; empty when it is present.
    package var cost: String
    /// One sentence about what to do; empty when it is present.
    package var remedy: String
    /// Whether the node needs this prerequisite to run jobs.
    package var isRequired: Bool

    /// Creates the report for a prerequisite that is met.
    package static func present(_ name: String, _ detail: String, isRequired: Bool = false) -> PrerequisiteReport {
        PrerequisiteReport(name: name, isPresent: true, detail: detail, cost: "", remedy: "", isRequired: isRequired)
    }

    /// Creates the report for a prerequisite that is not met.
    package static func absent(
        _ name: String,
        _ detail: String,
        cost: String,
        remedy: String,
        isRequired: Bool = false
    ) -> PrerequisiteReport {
        PrerequisiteReport(
            name: name,
            isPresent: false,
            detail: detail,
            cost: cost,
            remedy: remedy,
            isRequired: isRequired
        )
    }
}
