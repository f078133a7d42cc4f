import JobModel
import ClusterState
import Logging

// Pausing a container for its user, or for a full volume.
extension JobRunner {
    /// Takes the next step of pausing or resuming; false if there is none.
    ///
    /// A freeze is reported after it happens, and a thaw is reported before it happens. All the time that the job runs
    /// therefore counts against its time limit.
    func reconcilePause(_ record: JobRecord, _ state: ClusterState) -> Bool {
        guard let status = container, status.exit == nil, status.key.incarnation == record.incarnation,
            record.state.mayHaveContainer
        else { return false }
        let key = status.key
        let shouldPause = record.shouldBeFrozen || status.fullVolume != nil && record.mayBeFrozen
        let isReported = (record.blockers.frozen != nil) == shouldPause
        let isApplied = status.isPaused == shouldPause
        if status.fullVolume != record.blockers.fullVolume?.name, isApplied || !shouldPause {
            let command = Command.volume(
                .volumeFilled(job: key.job, incarnation: key.incarnation, name: status.fullVolume, time: now())
            )
            runOperation(.pause) { [self] in await report([command]) }
            return true
        }
        guard !isReported || !isApplied else { return false }
        runOperation(.pause) { [self] in
            guard !isReported, isApplied || !shouldPause else { return await setPaused(shouldPause, of: key) }
            await report([
                .steer(.frozen(job: key.job, incarnation: key.incarnation, isFrozen: shouldPause, time: now()))
            ])
        }
        return true
    }

    private func setPaused(_ isPaused: Bool, of key: ContainerKey) async {
        do {
            try await host.setPaused(isPaused, of: key)
            container?.isPaused = isPaused
            if isPaused { await checkFrozenReads(of: key) }
        } catch {
            logger.warning("container.pause.failed", metadata: ["container": "\(key)", "error": "\(error)"])
            try? await Task.sleep(for: settings.stopRetry)
        }
    }
}
