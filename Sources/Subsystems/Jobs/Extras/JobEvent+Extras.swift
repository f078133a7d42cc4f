import ClusterState
import JobModel

// The events of init containers and sidecars.
extension JobEvent {
    static func initRuns(_ container: ExtraContainer, of job: JobID) -> Self {
        Self(.warned, code: "initRuns", "Its program waits for its \(container.title). \(hint(container, job))")
    }

    static func initFailed(_ container: ExtraContainer, of job: JobID, _ exit: ContainerExit) -> Self {
        Self(.warned, code: "initFailed", "Its \(container.title) failed (\(exit.message)). \(hint(container, job))")
    }

    static func sidecarEnded(_ container: ExtraContainer, of job: JobID, _ exit: ContainerExit) -> Self {
        let message = "Its \(container.title) ended (\(exit.message)), and is restarted. \(hint(container, job))"
        return Self(.warned, code: "sidecarEnded", message)
    }

    static func containerNotStarted(_ title: String, _ problem: String) -> Self {
        Self(.warned, code: "containerNotStarted", "Its \(title) could not be started: \(problem.prefix(800))")
    }

    private static func hint(_ container: ExtraContainer, _ job: JobID) -> String {
        "`godwit job logs --container \(container.name) \(job)` shows its output."
    }
}
