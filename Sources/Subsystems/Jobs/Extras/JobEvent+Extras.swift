import ClusterState
import JobModel

// The events of init containers and sidecars.
extension JobEvent {
    static func initRuns(_ container: ExtraContainer) -> Self {
        Self(.warned, code: "initRuns", "Its program waits for its \(container.title). \(hint(container))")
    }

    static func initFailed(_ container: ExtraContainer, _ exit: ContainerExit) -> Self {
        Self(.warned, code: "initFailed", "Its \(container.title) failed (\(exit.message)). \(hint(container))")
    }

    static func sidecarEnded(_ container: ExtraContainer, _ exit: ContainerExit) -> Self {
        let message = "Its \(container.title) ended (\(exit.message)), and is restarted. \(hint(container))"
        return Self(.warned, code: "sidecarEnded", message)
    }

    static func containerNotStarted(_ title: String, _ problem: String) -> Self {
        Self(.warned, code: "containerNotStarted", "Its \(title) could not be started: \(problem.prefix(800))")
    }

    private static func hint(_ container: ExtraContainer) -> String {
        "`godwit job logs --container \(container.name)` shows its output."
    }
}
