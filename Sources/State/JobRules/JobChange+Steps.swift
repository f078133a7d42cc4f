package import JobModel

/// A step that has begun in a job's current attempt.
package struct StepRun: Sendable, Codable, Equatable {
    /// The number of the container in which the step began; each restore or migration gets a higher one.
    package var incarnation: Incarnation
    package var began: Timestamp
    /// Set once the next step has begun; a signal counts as 128 plus its number.
    package var exitCode: Int32?
}

extension JobRecord {
    /// The position of the current step.
    ///
    /// It is stored in `completedIterations`. A checkpoint is valid only for its own iteration, so it cannot be
    /// restored into another step.
    package var stepIndex: Int { specification.steps == nil ? 0 : progress.completedIterations }

    /// Whether an exit completes the current step, and another step follows.
    package func continuesWithNextStep(after exit: ContainerExit) -> Bool {
        guard let steps = specification.steps, stepIndex + 1 < steps.count else { return false }
        return request?.isCancel != true && succeeds(with: exit)
    }

    /// Whether an exit is a success, or a failure of the program that the current step ignores.
    package func succeeds(with exit: ContainerExit) -> Bool {
        exit.isSuccess || specification.steps?.dropFirst(stepIndex).first?.ignoresError == true && exit.shellCode != nil
    }
}

extension ContainerExit {
    /// The program's status as a shell reports it; nil if the container was lost, never started or exceeded a quota.
    fileprivate var shellCode: Int32? {
        switch self {
        case .exited(let code): code
        case .signalled(let number, _) where !ExitDiagnosis.isLoss(self): 128 &+ number
        default: nil
        }
    }
}

extension JobChange {
    /// Restarts a queued job from its first step if it has no checkpoint, because the earlier steps' files are lost.
    mutating func rewindSteps() {
        guard record.specification.steps != nil, record.checkpoints.resumption == nil else { return }
        if record.stepIndex > 0 {
            emit(.stepsRepeated)
            retireAllCheckpoints()
        }
        fallBack(to: .zero)
        record.progress.completedIterations = 0
        record.progress.stepRuns = []
    }

    /// Starts the next step on the same node, which has the shared files.
    mutating func advanceStep(after exit: ContainerExit) {
        // An imported job has no entry for its first step.
        var runs = record.progress.stepRuns
        var run = runs.popLast() ?? StepRun(incarnation: Incarnation(rawValue: 0), began: record.submitted)
        run.exitCode = exit.shellCode
        record.progress.stepRuns = runs + [run]
        emit(.stepEnded(record, exitCode: run.exitCode ?? 0))
        record.progress.completedIterations += 1
        record.lastExit = nil
        record.checkpoints.resumption = nil
        retireAllCheckpoints()
        beginNextIncarnation()
    }

    /// Begins the current step in the job's new container.
    mutating func beginStep(of steps: [JobStep]) {
        if let step = steps.dropFirst(record.stepIndex).first { record.specification.select(step) }
        record.progress.stepRuns.append(StepRun(incarnation: record.incarnation, began: time))
        enter(.starting, "Step \(record.stepIndex + 1) of \(steps.count) is starting.")
    }
}
