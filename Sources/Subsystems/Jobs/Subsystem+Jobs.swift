package import SubsystemCore
import ServiceLifecycle

extension Subsystem {
    /// Places jobs on nodes, and runs this node's jobs.
    package static func jobs(controller: NodeController) -> Subsystem {
        Subsystem(
            "jobs",
            controllers: [
                PlacementController(controller: controller), ReservationController(), GangStartController(),
                DeadlineReviewController(admissionLock: controller.admissionLock),
            ],
            services: [ControllerService(controller: controller), controller.estimator]
        )
    }
}

/// Runs the node controller until the agent stops; containers keep running afterwards.
struct ControllerService: Service {
    let controller: NodeController

    func run() async throws {
        await cancelWhenGracefulShutdown { await controller.run() }
    }
}
