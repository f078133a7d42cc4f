package import Capabilities
import ServiceLifecycle

extension Capability {
    /// Places jobs, and runs those of this node to their deadlines.
    package static func jobs(controller: NodeController) -> Capability {
        Capability(
            "jobs",
            duties: [PlacementDuty(), ReservationDuty(settings: controller.settings)],
            services: [ControllerService(controller: controller), controller.outlook]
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
