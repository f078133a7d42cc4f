import ClusterState
import JobModel

// Warnings and events about a job's mounted files.
extension JobRunner {
    /// Attaches a warning to the job until the job ends, and waits for the write to commit.
    ///
    /// Put paths last in the text, because for a job with restricted data the text is truncated at the first path.
    func warnAboutFiles(_ text: String) async {
        let state = await newestState
        guard let incarnation = state.job(job)?.incarnation else { return }
        let text = redactsPaths ? withoutPaths(text) : text
        let commands: [Command] = [
            .checkpoint(.warnAboutFiles(job: job, text: text, time: now())),
            // The fallback for a rolling upgrade, while some nodes do not know the command above. This warning is
            // cleared when the container ends, but stays in the job's history.
            .flow(.warnOfOutput(job: job, incarnation: incarnation, sentence: text, time: now())),
        ]
        guard let command = commands.first(where: { state.versionRefusal(to: $0) == nil }) else {
            return await recordEvent(.filesMayBeInconsistent(text))
        }
        await report([command])
    }

    /// Records in the job's history that files were rolled back.
    func recordFileRollback(_ sentence: String) async {
        await recordEvent(.filesRolledBack(redactsPaths ? withoutPaths(sentence) : sentence))
    }
}
