import ClusterState
import Containers
package import FileJournal
import FoundationEssentials
package import JobModel
import LinuxSystem
import Logging
import Synchronization

extension SystemContainerHost: FileRollbackHost {
    /// The path of a marker beside CRIU's images, which records that the checkpoint stopped the container.
    ///
    /// The marker has the job's ID in its name and contains the journal segment, so it is ignored once the checkpoint
    /// has been imported as another job.
    private static func stopMarker(of job: JobID, in images: String) -> String {
        "\(images)/godwit-stopped.\(job)"
    }

    private var journals: JournalStore { JournalStore(stateFolder: runtime.configuration.stateFolder) }

    package func recordFiles(
        of key: ContainerKey,
        as segment: SegmentID,
        oldest: SegmentID?,
        stops: Bool,
        in images: String
    ) async throws {
        if stops {
            let text = String(decoding: try JSONEncoder().encode(segment), as: UTF8.self)
            try FileSystem.replace(Self.stopMarker(of: key.job, in: images), with: text)
        }
        guard try await runtime.recordFiles(of: id(key), as: segment) else { return }
        try await tryOnThread { [journals] in try journals[key.job.rawValue].export(segment, to: images, oldest: oldest)
        }
    }

    /// Adds the file journals to a migration's dump, so that the destination can roll back to earlier checkpoints.
    func exportJournals(of key: ContainerKey, to images: String) async {
        do {
            guard try await runtime.summarizeFiles(of: id(key)) else { return }
            try await tryOnThread { [journals] in try journals[key.job.rawValue].exportForMigration(to: images) }
        } catch {
            // The migration does not need the journals, and a later restore warns if they are missing.
            logger.warning("journal.export.failed", metadata: ["container": "\(key)", "error": "\(error)"])
        }
    }

    package func wasStopped(_ job: JobID, at segment: SegmentID, images: String) -> Bool {
        guard let bytes = try? FileSystem.read(Self.stopMarker(of: job, in: images)) else { return false }
        return (try? JSONDecoder().decode(SegmentID.self, from: Data(bytes))) == segment
    }

    package func writableMounts(of plan: ContainerPlan, images: String?) async throws -> [TrackedMount] {
        let submounts = try await submounts(of: plan, images: images)
        return try await tryOnThread { [self] in
            let job = plan.specification
            let jobMounts = submounts.added(to: mounts(of: plan))
            let targets = jobMounts.map(\.target) + job.volumes.map(\.target) + (job.datasets ?? []).map(\.target)
            let jobJournals = journals[plan.key.job.rawValue]
            let user = plan.securityContext.map {
                FileCredentials(user: $0.unixUser.uid, group: $0.unixUser.gid, groups: $0.unixUser.groups)
            }
            let folders = try jobMounts.filter { !$0.isReadOnly }.compactMap { mount -> TrackedMount? in
                let source = try runtime.userFiles.openWritable(mount, under: plan.securityContext)
                return try TrackedMount(
                    source,
                    target: mount.target,
                    otherTargets: targets,
                    user: user,
                    journals: jobJournals
                )
            }
            let volumes = try zip(job.volumes, plan.volumes.get()).filter { !$0.0.isReadOnly }.compactMap {
                mount,
                folder in
                try TrackedMount(
                    folder.open(),
                    target: mount.target,
                    otherTargets: targets,
                    user: nil,
                    journals: jobJournals,
                    sharedFolder: folder.recoveryPath
                )
            }
            for mount in folders + volumes where !mount.isExempt { try mount.prepare(images: images) }
            return folders + volumes
        }
    }

    /// The file tracking of a container; `images` is nil if it starts from the beginning.
    func tracking(of plan: ContainerPlan, images: String?) async throws -> FileTracking? {
        guard let attempt = plan.trackedAttempt else { return nil }
        let mounts = try await writableMounts(of: plan, images: images).filter { !$0.isExempt }
        guard !mounts.isEmpty else { return nil }
        return FileTracking(mounts, incarnation: plan.key.incarnation.rawValue, attempt: images == nil ? attempt : nil)
    }

    /// Deletes unneeded journals in a background task, because a volume's file server may hang.
    ///
    /// Only one such sweep runs at a time.
    package func sweepJournals(at now: Timestamp, hasEnded: @escaping @Sendable (JobID) async -> Bool) {
        guard !isSweepingJournals.withLock({ exchange(&$0, with: true) }) else { return }
        Task(name: "journal.sweep") { [self, journals] in
            defer { isSweepingJournals.withLock { $0 = false } }
            for job in journals.jobs where await hasEnded(JobID(rawValue: job)) {
                await sweep { try journals[job].remove() }
            }
            await sweep { try journals.expire(at: now) }
        }
    }

    /// Removes the journals of a job whose record was deleted before a sweep saw its end.
    func removeJournals(of job: JobID) async throws {
        let jobJournals = journals[job.rawValue]
        if jobJournals.exists { try await tryOnThread { try jobJournals.remove() } }
    }

    private func sweep(_ body: @escaping @Sendable () throws -> Void) async {
        do { try await tryOnThread(body) } catch {
            logger.warning("journal.sweep.failed", metadata: ["error": "\(error)"])
        }
    }
}
