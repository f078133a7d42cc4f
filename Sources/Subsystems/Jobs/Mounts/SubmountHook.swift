import ClusterState
import Containers
import JobModel

/// A host whose containers get the file systems below their mounts.
protocol SubmountHost: Sendable {
    /// Finds them for a new container; nil if the job needs no search.
    func findSubmounts(of plan: ContainerPlan) async throws -> SubmountSearch.Findings?
}

/// Adds the file systems below a job's mounts to its plan, and tells its owner which ones it does not get.
struct SubmountHook: JobHook {
    /// How many paths a message names.
    private static let pathLimit = 4

    let host: (any SubmountHost)?
    let monitor: MountMonitor

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: HookContext) async throws {
        let findings: SubmountSearch.Findings?
        do { findings = try await host?.findSubmounts(of: plan) } catch let hung as SubmountSearch.Unresponsive {
            // Both keys belong to one user, so that the node still takes other users' jobs with the same mount.
            let key: MountKey =
                record.specification.mounts.contains { $0.source == hung.source }
                ? .submounts(of: hung.source, for: record.submitter) : .openFolders(of: record.submitter)
            let fault = MountFault(
                need: RequiredPath(key: key, path: hung.path, absence: .harmless, name: hung.path),
                state: .unresponsive(place: hung.path),
                job: record.arrayID ?? record.id
            )
            monitor.remember(fault)
            throw fault
        }
        guard let findings else { return }
        plan.submounts = findings.submounts
        if !findings.unresponsive.isEmpty {
            let text = "It cannot enter a file system that was not mounted or did not answer at its start: "
            await context.note(JobEvent(.warned, text + Self.list(findings.unresponsive)))
        }
        if !findings.unreachable.isEmpty {
            await context.warnAboutFiles(
                "A file system looks empty in the job, because root cannot reach its mount point. "
                    + "Mount it at another target: " + Self.list(findings.unreachable)
            )
        }
    }

    private static func list(_ paths: [String]) -> String { paths.prefix(pathLimit).joined(separator: ", ") }
}
