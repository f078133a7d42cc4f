import ClusterModel
import ClusterState
import Replication

extension NodeController {
    /// Stores what a job wants kept of a container that has ended, and gives what to report before that end.
    func storeOutput(of key: ContainerKey, after exit: ContainerExit) async -> [Command] {
        let state = await newestState
        guard let record = state.job(key.job), let output = record.specification.files.output,
            record.incarnation == key.incarnation, record.node == node, record.endsForGood(with: exit)
        else { return [] }
        let numbers = (record.flow?.variables ?? []).filter { ["GODWIT_TURN", "GODWIT_TASK_INDEX"].contains($0.name) }
            .map(\.value)
        let place =
            "\(output.destination.appending(numbers.joined(separator: "/")))"
            + (record.specification.outputFolder == nil ? "" : " of node \(node)")
        let storing = Task(name: "job.output") { [host] () -> Result<[String], OutputKept> in
            do throws(OutputKept) {
                return .success(
                    try await host.storeOutput(of: key, output, below: numbers, under: state.confinement(of: record))
                )
            } catch { return .failure(error) }
        }
        // A job that was cancelled before its end still gets its output.
        if record.state != .stopping { containers[key.job]?.abandonOutput = { storing.cancel() } }
        switch await withTaskCancellationHandler(operation: { await storing.value }, onCancel: { storing.cancel() }) {
        case .success(let gaps):
            let sentence = (["Its output is stored in \(place)."] + gaps).joined(separator: " ")
            return [
                .job(
                    .note([
                        Decision(
                            time: now(),
                            job: key.job,
                            kind: gaps.isEmpty ? .transferred : .warned,
                            sentence: sentence
                        )
                    ])
                )
            ]
        case .failure(let kept):
            let fate =
                kept.folder.map { "It is kept in \($0) on node \(node), where an administrator can fetch it." }
                ?? "It is lost."
            let sentence =
                "Its output was not stored in \(place): \(kept.reason)\(kept.reason.hasSuffix(".") ? "" : ".") \(fate)"
            return [.flow(.keepOutput(job: key.job, incarnation: key.incarnation, sentence: sentence, time: now()))]
        }
    }
}

extension JobRecord {
    /// Whether its work ends with this container, as opposed to going on in another from a checkpoint or a move.
    fileprivate func endsForGood(with exit: ContainerExit) -> Bool {
        guard state.mayHaveContainer, !exit.isInterruption else { return false }
        if case .cancel = request { return true }
        // A checkpoint that stops, a move and a restore end it with SIGKILL.
        let isTaken = state == .stopping || openCheckpoint != nil || migration != nil
        return migration?.handover == nil && !(isTaken && exit == .signalled(number: 9, isOutOfMemory: false))
    }
}
