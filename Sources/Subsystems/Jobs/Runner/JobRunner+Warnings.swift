import ClusterState
import JobModel

// Warnings and events about a job's mounted files.
extension JobRunner {
    /// Gives the job a warning that lasts to its end; returns when that is durable.
    ///
    /// Paths come last in the text, because a job with restricted data loses everything from the first path on.
    func warnAboutFiles(_ text: String) async {
        let state = await newestState
        guard let incarnation = state.job(job)?.incarnation else { return }
        let text = redactsPaths ? withoutPaths(text) : text
        let commands: [Command] = [
            .checkpoint(.warnAboutFiles(job: job, text: text, time: now())),
            // The fallback during an upgrade, which lasts only as long as the container but stays in the history.
            .flow(.warnOfOutput(job: job, incarnation: incarnation, sentence: text, time: now())),
        ]
        guard let command = commands.first(where: { state.objection(to: $0) == nil }) else {
            return await note(.filesInDoubt(text))
        }
        await report([command])
    }

    /// Records in the history that files were put back.
    func noteFilesPutBack(_ sentence: String) async {
        await note(.filesPutBack(redactsPaths ? withoutPaths(sentence) : sentence))
    }
}
