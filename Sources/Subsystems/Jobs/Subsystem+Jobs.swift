package import SubsystemCore
import ServiceLifecycle

extension Subsystem {
    /// Places jobs, and runs those of this node to their deadlines.
    package static func jobs(controller: NodeController) -> Subsystem {
        Subsystem(
            "jobs",
            controllers: [PlacementController(controller: controller), ReservationController(), GangStartController()],
            services: [ControllerService(controller: controller), controller.estimator]
        )
    }
}

/// Runs the node controller until the agent stops; containers go on.
struct ControllerService: Service {
    let controller: NodeController

    func run() async throws {
        await cancelWhenGracefulShutdown { await controller.run() }
    }
}
