package import ClusterState

extension Viewer {
    /// The caller whose request this task answers.
    ///
    /// The router sets it, so that no method can forget to hide the jobs of others when it resolves a name.
    @TaskLocal package static var present = Viewer.agent
}

extension Replica {
    /// The visibility rules for the current task's caller.
    package var visibility: Visibility { state.visibility(for: .present) }
}
