package import ClusterState

extension Viewer {
    /// The caller whose request this task answers.
    ///
    /// The router sets this task-local value, so that no handler can forget to hide other users' jobs when it resolves
    /// a name.
    @TaskLocal package static var present = Viewer.agent
}

extension Replica {
    /// The visibility rules for the current task's caller.
    package var visibility: Visibility { state.visibility(for: .present) }
}
