import JobModel

/// A host that runs init containers and sidecars.
///
/// Its `start` creates the main container of such a job without starting the program. A plan that names an
/// `extraContainer` describes that container alone. The host keeps all progress, so a restarted agent can ask for it.
protocol ExtraContainerHost: Sendable {
    /// Fetches and pins the image of an extra container, before the job's first container is created.
    ///
    /// Returns the folders of the image's `VOLUME`.
    func fetchImage(ofExtra plan: ContainerPlan) async throws -> [String]
    /// Fetches the inputs of an extra container, and starts it in place of its previous run.
    func startExtra(_ plan: ContainerPlan) async throws
    /// Whether an extra container runs, or has run and has not been replaced.
    func hasStarted(_ name: String, beside key: ContainerKey) -> Bool
    /// Waits until an extra container has ended.
    func exit(ofExtra name: String, beside key: ContainerKey) async -> ContainerExit
    /// Stops the extra containers within `grace` in all, and returns when none runs.
    func stopExtras(beside key: ContainerKey, grace: Duration) async

    /// Whether the main container exists, and its program has not been started yet.
    func isWaiting(_ key: ContainerKey) -> Bool
    func startProgram(of key: ContainerKey) async throws
    /// Adds a line to the log of a waiting main container.
    func addLogLine(_ text: String, toWaiting key: ContainerKey)
}
