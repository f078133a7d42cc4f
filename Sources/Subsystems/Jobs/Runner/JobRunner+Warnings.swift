import ClusterState
import JobModel

// Doubts, warnings and events about a job's files.
extension JobRunner {
    /// Stores a doubt about the job's result, waits for the write to commit, and returns whether the job may run on.
    ///
    /// If not, the state stops the job, and a caller that is about to start it throws `CancellationError`.
    @discardableResult
    func reportDoubt(_ doubt: Doubt) async -> Bool {
        let state = await newestState
        let command = state.command(reporting: doubt, of: job, at: now())
        guard case .doubt(.reportDoubt(_, let stored, _)) = command else {
            await warnAboutFiles(doubt.text)
            return true
        }
        await report([command])
        return state.job(job).map(state.attemptOwner)?.accepts(stored) == true
    }

    /// Attaches a warning to the job until the job ends, and waits for the write to commit.
    ///
    /// Put paths last in the text, because for a job with restricted data the text is truncated at the first path.
    func warnAboutFiles(_ text: String) async {
        guard await newestState.job(job) != nil else { return }
        let text = redactsPaths ? withoutPaths(text) : text
        await report([.checkpoint(.warnAboutFiles(job: job, text: text, time: now()))])
    }

    /// Records in the job's history that files were rolled back.
    func recordFileRollback(_ sentence: String) async {
        await recordEvent(.filesRolledBack(redactsPaths ? withoutPaths(sentence) : sentence))
    }
}
