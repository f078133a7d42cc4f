import JobFile
import JobModel
import LinuxSystem
import YAML

/// Reads documents that users wrote: bytes in, valid values or every problem out.
struct DocumentShell: Sendable {
    init() {}

    /// Reads a job document; relative paths in it start at `baseFolder`.
    ///
    /// - Throws: `DocumentProblems`.
    func jobSpecification(_ bytes: [UInt8], name: String, baseFolder: String) throws -> JobSpecification {
        let folder = baseFolder.hasPrefix("/") ? baseFolder : "/"
        return try JobSpecificationParser.parse(YAMLDocument.read(bytes), folder: folder, now: WallClock.now())
    }

    /// The same for a document that may be a workflow.
    func work(_ bytes: [UInt8], baseFolder: String) throws -> Work {
        let (document, folder, now) = (
            try YAMLDocument.read(bytes), baseFolder.hasPrefix("/") ? baseFolder : "/", WallClock.now()
        )
        if let workflow = try Workflow(document, folder: folder, now: now) {
            return Work(workflow: workflow.name, jobs: workflow.jobs, schedule: workflow.schedule)
        }
        return Work(jobs: [try JobSpecificationParser.parse(document, folder: folder, now: now)])
    }
}
