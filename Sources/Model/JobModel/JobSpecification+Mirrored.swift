// A mirrored job is a script that an agent hands to a batch system such as Slurm.
extension JobSpecification {
    /// The job key that makes a job a mirrored one.
    package static let batchScriptKey = "batchScript"
    /// The target path of the input file that holds the script.
    package static let batchScriptPath = "/.godwit-script"

    /// Whether a batch system runs the job.
    ///
    /// Its file paths are then relative to its working folder.
    package var isMirrored: Bool { extraKeys[Self.batchScriptKey] != nil }

    /// Whether the job runs in its own container, and so has an image.
    package var hasContainer: Bool { execution.hasContainer }
}
