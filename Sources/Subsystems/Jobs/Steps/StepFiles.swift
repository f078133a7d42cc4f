import ClusterState
import Containers
import FoundationEssentials
import JobModel
import LinuxSystem

/// Holds the shared files of a job between two of its steps.
///
/// The files move from one writable layer to the next. While a step runs, they are thus part of its checkpoints and
/// count against its disk limit. The calls block their thread.
struct StepFiles: Sendable {
    /// The previous step's files are missing or may be incomplete, so the job must start again.
    struct FilesLost: Error {}

    private let folder: String

    /// The files that a step of the job's current attempt leaves.
    init(after step: Int, of job: JobRecord, in root: String) {
        let incarnation = job.progress.stepRuns.dropFirst(step).first?.incarnation.rawValue ?? 0
        // The files are not synced to disk, so they are valid only until the machine restarts.
        folder = "\(root)/\(job.id)/\(incarnation)-\(Machine.bootID)"
    }

    /// Keeps the files that `takeOut` moves into the given folder; safe to repeat.
    func save(_ takeOut: (String) throws -> OutputPlan) throws -> OutputPlan {
        try FileSystem.createFolder(folder, mode: 0o700)
        let plan = try takeOut(folder + "/files")
        guard plan.items.allSatisfy({ FileSystem.status("\(folder)/files/\($0.name)") != nil }) else {
            throw FilesLost()
        }
        try FileSystem.writeAtomically([UInt8](JSONEncoder().encode(plan)), to: folder + "/plan", mode: 0o600)
        return plan
    }

    /// Moves the files to `target` for one start, so that a repeated start cannot get only a part of them.
    func take(to target: String) throws -> [ContainerFile] {
        guard FileSystem.exists(folder + "/plan") else { throw FilesLost() }
        let plan = try JSONDecoder().decode(
            OutputPlan.self,
            from: Data(FileSystem.read(folder + "/plan", limit: 1 << 30))
        )
        try FileSystem.removeAll(target)
        try FileSystem.createFolder(FileSystem.parent(of: target), mode: 0o700)
        try FileSystem.move(folder, to: target)
        // A link that lies outside the shared folders does not reach the next step, which gets a copy instead.
        let links = (plan.staged ?? []).filter { match in
            match.path != match.source && !plan.items.contains { match.path.hasPrefix($0.source + "/") }
        }
        let copies = links.map { ContainerFile(.copy(of: "\(target)/files\($0.source)"), at: $0.path) }
        let moved = plan.items.map { item in
            var file = ContainerFile(.copy(of: "\(target)/files/\(item.name)"), at: item.source)
            file.mayBeMoved = true
            return file
        }
        return copies + moved
    }
}
