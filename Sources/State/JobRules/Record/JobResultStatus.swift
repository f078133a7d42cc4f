package import JobModel

/// What is known about a job's output, and against it.
package struct JobResultStatus: Sendable, Codable, Equatable {
    /// A message that says why the current container's output was not stored, and where it is kept instead.
    var keptOutput: String?
    /// True from when a node has kept the job's files until the job ends.
    @OmitEmpty var hasKeptFiles = false
    /// A warning that the stored output is incomplete.
    ///
    /// A parent has the latest such warning of its children.
    @BoxedOptional package internal(set) var outputWarning: String?
    /// Warnings that the job's files may differ from those of an undisturbed run, oldest first.
    ///
    /// They stay until the job ends, and a parent collects its children's warnings.
    @OmitEmpty package internal(set) var fileWarnings: [String] = []
    /// What is known against the job's result; a member has the doubts of its gang.
    @BoxedOptional package internal(set) var doubts: JobDoubts?
    /// When the first OOM kill of this run was reported, if the job has `failOnOOM`.
    ///
    /// A cgroup's count of kills does not survive a migration or a restore.
    package internal(set) var oomKillReported: Timestamp?
}
