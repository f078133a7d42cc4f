package import ClusterState
package import JobModel

/// The files of an ended container that its node has kept.
package struct KeptFiles: Sendable, Equatable {
    /// How much of the writable layer is kept.
    package enum Scope: Sendable {
        case layer
        /// Only the project's folder, since a job that has completed needs no caches or temporary files.
        case project
    }

    /// What the job has written near a path that it should have written, the most similar first.
    package var nearby: [String]

    package init(nearby: [String] = []) { self.nearby = nearby }
}

extension JobRecord {
    /// Whether this job's files may outlive its container.
    ///
    /// A service starts again by itself, the files of a call are private to its caller, and a build has its cache.
    package var mayKeepFiles: Bool {
        !specification.type.isDeclarative && !isGPUServer && specification.build == nil && !specification.scansImage
    }

    /// Whether the program has finished its work, as opposed to having failed or having been stopped.
    func hasFinishedWork(with exit: ContainerExit, at time: Timestamp) -> Bool {
        succeeds(with: exit) && state != .stopping && !(specification.timeLimitGrace != nil && isOutOfTime(at: time))
    }

    /// What to keep of a container that has ended; nil if nothing.
    ///
    /// This is decided before the exit is reported, so that the files are there once the job has ended.
    package func filesToKeep(after exit: ContainerExit, lacksOutput: Bool, at time: Timestamp) -> KeptFiles.Scope? {
        guard mayKeepFiles, !continuesWithNextStep(after: exit) else { return nil }
        // The cluster may have ended the job while its node was away.
        if state.isFinal { return state == .completed ? nil : .layer }
        if isInDoubt || datasets?.denial != nil || request?.isCancel == true { return .layer }
        if exit.isInterruption {
            return specification.checkpoint.recovery == .restore && checkpoints.newestGood != nil ? nil : .layer
        }
        // A task of a block may end before its start is in the log.
        guard isFinalExit(with: exit) || lease != nil || isOutOfTime(at: time) else { return nil }
        if lacksOutput || !hasFinishedWork(with: exit, at: time) { return .layer }
        return specification.projectFolder == nil ? nil : .project
    }

    private func isOutOfTime(at time: Timestamp) -> Bool {
        specification.scheduling.timeLimit.map { runTime(at: time) >= $0 } == true
    }
}
