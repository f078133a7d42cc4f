import ClusterState
import Containers
import JobModel
import Placement
import ResourceSamples

/// A host whose containers get the file systems below their mounts.
protocol SubmountHost: Sendable {
    /// Whether containers run under PRoot, which protects only the content of read-only files.
    var usesPRoot: Bool { get }
    /// Finds the file systems for a new container; nil if the job needs no search.
    func findSubmounts(of plan: ContainerPlan) async throws -> SubmountSearch.Findings?
    /// Finds what does not work below a new container's recursive mounts; nil if it has none.
    func inspectRecursiveMounts(of plan: ContainerPlan) async throws -> RecursiveMounts?
    /// The folders of a container that lack some or all of the files that the node has there.
    func placeholders(in key: ContainerKey) -> [String]
    /// The folders that look empty in a container, if it has opened one; nil if none of its folders is watched.
    func openedEmptyFolders(in key: ContainerKey) -> [String]?
}

/// Adds the file systems below a job's mounts to its plan, and tells its owner which ones it does not get.
struct SubmountHook: JobHook {
    /// How many paths a message names.
    private static let pathLimit = 4
    private static let writableWarning =
        "A file system below a read-only mount is writable on this node. Add a read-only mount for it: "
    private static let metadataWarning =
        "This node uses PRoot, so the job can change the mode and times of read-only files, though not their content."
    private static let imageMetadataNote =
        "This node uses PRoot, so later jobs see it if this one changes the mode or times of the image's files."
    private static let emptyAutomounterWarning =
        "An automounter's folder may look empty in the job. Mount the entries that the job needs instead of "
    private static let automounterNote =
        "It cannot trigger the automounter, so its command or environment must mention the paths that it needs below "
    private static let unreachableWarning =
        "A file system looks empty in the job, because root cannot reach its mount point. Mount it at another target"
    private static let failedAutomountWarning =
        "The job mentions a path that the automounter did not mount. Check the name and the file server of "
    private static let failureWarning =
        "If the job missed a file, mention its path in the command or environment. It did not get all file systems at "

    let host: (any SubmountHost)?
    let monitor: MountMonitor

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        let findings: SubmountSearch.Findings?
        do { findings = try await host?.findSubmounts(of: plan) } catch let hung as SubmountSearch.Unresponsive {
            // The node's label has no space for a key for each job of a long queue.
            let userKey: MountKey =
                record.specification.mounts.contains { $0.source == hung.source }
                ? .submounts(of: hung.source, for: record.submitter) : .automaticMounts(of: record.submitter)
            let key = monitor.isHalfFull ? userKey : MountKey.mentions(of: record.mountFaultOwner)
            let fault = MountFault(
                need: RequiredPath(key: key, path: hung.path, absence: .harmless, name: hung.path),
                state: .unresponsive(place: hung.path),
                job: record.arrayID ?? record.id
            )
            monitor.recordFault(fault)
            throw fault
        }
        let job = plan.specification
        let hasReadOnlyMounts = job.mounts.contains(where: \.isReadOnly) || job.volumes.contains(where: \.isReadOnly)
        if host?.usesPRoot == true, hasReadOnlyMounts || job.datasets != nil {
            await context.warnAboutFiles(Self.metadataWarning)
        } else if host?.usesPRoot == true, !job.runsOnNodeFiles, record.arrayID == nil {
            await context.recordEvent(JobEvent(.warned, Self.imageMetadataNote))
        }
        if let recursive = try await host?.inspectRecursiveMounts(of: plan) {
            await warn(Self.writableWarning, recursive.writable, in: context)
            await warn(Self.emptyAutomounterWarning, recursive.automounters, in: context)
        }
        guard let findings else { return }
        plan.submounts = findings.submounts
        if !findings.unresponsive.isEmpty {
            let text = "It cannot enter a file system that was not mounted or did not answer at its start: "
            await context.recordEvent(JobEvent(.warned, text + Self.list(findings.unresponsive)))
        }
        // A note for each task of an array would cost a write to the replicated log.
        if !findings.automounters.isEmpty, record.arrayID == nil {
            await context.recordEvent(JobEvent(.warned, Self.automounterNote + Self.list(findings.automounters)))
        }
        await warn(Self.failedAutomountWarning, findings.failedAutomounts, in: context)
        // A program takes an empty folder for one without input. A job on the node's files gets every file system of
        // the node, so those that it does not mention count only once it opens them.
        let inputs = job.runsOnNodeFiles ? findings.unreachableMentioned : findings.unreachable
        await warn(Self.unreachableWarning + ": ", findings.unreachable.filter { !inputs.contains($0) }, in: context)
        guard !inputs.isEmpty else { return }
        let doubt = Doubt(.input, Self.unreachableWarning, paths: inputs)
        guard await context.reportDoubt(doubt) else { throw CancellationError() }
    }

    func running(_ key: ContainerKey, of record: JobRecord, since start: Timestamp?, in context: RunContext) async {
        guard record.specification.runsOnNodeFiles, host?.openedEmptyFolders(in: key) != nil else { return }
        Task(name: "job.submounts") {
            while host?.openedEmptyFolders(in: key)?.isEmpty == true, !context.isAgentStopping {
                try? await Task.sleep(for: .milliseconds(500))
            }
            if context.isRunning { await doubtOpenedFolders(of: key, in: context) }
        }
    }

    private func doubtOpenedFolders(of key: ContainerKey, in context: RunContext) async {
        guard let paths = host?.openedEmptyFolders(in: key), !paths.isEmpty else { return }
        await context.reportDoubt(Doubt(.input, Self.unreachableWarning, paths: paths))
    }

    func exited(
        _ key: ContainerKey,
        with exit: ClusterModel.ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        await doubtOpenedFolders(of: key, in: context)
        guard case .exited(let code) = exit, code != 0, let record = await context.newestState.job(key.job),
            record.state != .stopping, record.specification.touchesNodePaths
        else { return [] }
        await warn(Self.failureWarning, host?.placeholders(in: key) ?? [], in: context)
        return []
    }

    private func warn(_ text: String, _ paths: [String], in context: RunContext) async {
        if !paths.isEmpty { await context.warnAboutFiles(text + Self.list(paths)) }
    }

    private static func list(_ paths: [String]) -> String { paths.prefix(pathLimit).joined(separator: ", ") }
}
