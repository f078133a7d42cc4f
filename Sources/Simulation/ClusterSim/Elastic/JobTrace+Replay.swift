import ClusterState

extension JobTrace {
    /// Runs a replay, and passes each decision with its time to a callback.
    package typealias Replay = (((Double, String) -> Void)?) throws(TableProblem) -> ReplayReport

    /// Prepares a ``LeaderReplay`` if deadlines matter, and otherwise the faster ``ElasticReplay``.
    ///
    /// Jobs declare their run time only with `knowsRunTimes`, and `seed` drives the provider.
    package func replay(
        on classes: [SimulatedClass],
        policy: ScalingPolicy = .godwit,
        knowsRunTimes: Bool = true,
        seed: UInt64 = 1
    ) throws(TableProblem) -> Replay {
        var trace = self
        if policy == .godwit || policy == .fixed, jobs.contains(where: { $0.deadline != nil }) {
            let classes = policy.applied(to: classes)
            let prepared = try ReplayJobs(self, classes: classes.map(\.settings), knowsRunTimes: knowsRunTimes)
            do throws(Refusal) {
                let replay = try LeaderReplay(prepared, of: self, classes: classes, seed: seed)
                return { (log) throws(TableProblem) in try replay.run(log: log) }
            } catch {
                trace.notes.append("Jobs with deadlines are neither resized nor migrated in this replay: \(error)")
            }
        }
        let replay = try ElasticReplay(
            trace,
            classes: classes,
            policy: policy,
            knowsRunTimes: knowsRunTimes,
            seed: seed
        )
        return { replay.run(log: $0) }
    }
}
