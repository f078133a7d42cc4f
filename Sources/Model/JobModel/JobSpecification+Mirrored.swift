// A mirrored job is a script that an agent hands to a batch system such as Slurm.
extension JobSpecification {
    /// The job key that makes a job a mirrored one.
    package static let batchScriptKey = "batchScript"
    /// The target of the script among the job's input files.
    package static let batchScriptPath = "/.godwit-script"

    /// Whether a batch system runs it; the paths of its files then start at its working folder.
    package var isMirrored: Bool { givenExtraKeys?[Self.batchScriptKey] != nil }

    /// Whether it runs in a container of its own, and so has an image.
    package var hasContainer: Bool { execution.hasContainer }
}
