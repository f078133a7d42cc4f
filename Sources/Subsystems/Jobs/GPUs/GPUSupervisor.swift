import ClusterModel
import Replication
import ServiceLifecycle
package import SubsystemCore

extension Subsystem {
    /// Watches this node's GPUs and their use by jobs; `register` brings the node's record up to date.
    package static func gpus(controller: NodeController, register: @escaping @Sendable () async -> Void) -> Subsystem {
        Subsystem("gpus", services: [GPUSupervisor(controller: controller, register: register)])
    }
}

/// Reads the GPUs in each sampling period.
///
/// It never waits for a leader, so that GPU memory limits are enforced even while the cluster has no leader.
struct GPUSupervisor: Service {
    let controller: NodeController
    let register: @Sendable () async -> Void

    func run() async throws {
        guard let monitor = controller.host.abilities.gpus?.gpus, !monitor.devices.isEmpty || monitor.hasDriverFailed
        else {
            try? await gracefulShutdown()
            return
        }
        await cancelWhenGracefulShutdown { await supervise(monitor) }
    }

    @NodeActor private func supervise(_ monitor: GPUMonitor) async {
        var registeredDevices = monitor.records
        while !Task.isCancelled {
            await monitor.refresh()
            if exchange(&registeredDevices, with: monitor.records) != monitor.records { await register() }
            let state = await controller.newestState
            let runnersWithGPUs = controller.runners.values.filter { $0.claim?.devices.isEmpty == false }
            for runner in runnersWithGPUs { runner.superviseGPUs(state) }
            if registeredDevices.isEmpty {
                try? await Ticker.wait(.seconds(60))
            } else {
                let period = controller.settings.period
                try? await controller.replica.idleBackoff.wait(period, wakingOn: runnersWithGPUs.isEmpty ? .jobs : nil)
            }
        }
    }
}
