import ClusterState
import CoreMetrics
import FileJournal
import JobModel
import Logging
import Metrics
import Telemetry
import Transport

import struct Containers.ContainerError

/// How a container ended, as its driver reports it.
struct ContainerEnd: Sendable {
    var exit: ContainerExit
    var time: Timestamp
    var cpuTime: Duration?
    /// The vCPUs that were available to the container on average.
    var availableVCPUs: VCPUCount?
    var peak: PeakUsage?
    /// The commands of the exit hooks, which must be written before the exit.
    var hookCommands: [Command]
}

/// A driver whose jobs run in containers on this node.
///
/// Such drivers create containers in the same way, and differ in how they report to the replicated log.
@NodeActor protocol ContainerBasedDriver: JobDriver {
    /// Reports that the container could not be started.
    func reportFailedStart(_ key: ContainerKey, _ exit: ContainerExit) async
    /// Returns the job to the queue for another node; false if the state refuses that, as during an upgrade.
    func declineStart(_ key: ContainerKey, _ code: Reason.Code, because reason: String) async -> Bool
    /// Reports an exit, and removes the container once the report is durable.
    func finish(_ key: ContainerKey, _ end: ContainerEnd) async
}

extension ContainerBasedDriver {
    /// Runs the prestart hooks, starts the container, and adds its image to the plan.
    ///
    /// Returns false if the start has failed or must wait. A failure is then already reported.
    func startContainer(
        _ plan: inout ContainerPlan,
        of record: JobRecord,
        since began: ContinuousClock.Instant
    ) async -> Bool {
        let key = plan.key
        // A separate task, so that a stop can cancel a start that waits for its image.
        let startTask = Task(name: "container.start") { [initialPlan = plan] in
            var plan = initialPlan
            if plan.network != nil, host.abilities.network == nil { throw UnsupportedHostFeature.network }
            if let deniedAccess = settings.hostAccess.denial(of: plan.specification) {
                throw RPCFailure(.forbidden, "node \(node) does not allow \(deniedAccess)")
            }
            try await runner.checkMounts(of: record)
            for hook in controller.hooks(for: record) {
                try Task.checkCancellation()
                try await hook.prestart(&plan, of: record, in: runner.context)
            }
            try await runner.awaitFirewall(for: record.id)
            if record.sharesMemory { plan.memoryShare = controller.memoryShare }
            try await host.start(plan)
            return plan.image
        }
        do {
            plan.image = try await StartWaiter(runner: runner, plan: plan).wait(for: startTask)
            metrics.containerStart.record(duration: began.duration(to: .now))
            return true
        } catch let failure as RPCFailure where failure.code == .unavailable {
            // No leader could decrypt the environment. That is not the job's fault, so the next pass tries again.
            logger.warning("job.start.postponed", metadata: ["job": "\(key.job)", "reason": "\(failure)"])
            await runner.cleanUp(key)
        } catch let fault as MountFault {
            await startFailed(key, nodeFault: fault.code, "\(fault)")
        } catch let other as OtherFolder {
            let fault = runner.reportFault(other, of: record)
            await startFailed(key, nodeFault: fault.code, "\(fault)")
        } catch let error as ContainerError where error.code == .kernelLimit {
            settings.kernelLimits.record("\(error)")
            await startFailed(key, nodeFault: .kernelLimit, "\(error)")
        } catch is StepFiles.FilesLost {
            await startFailed(key, .lost)
        } catch is StartFenced {
            await startFailed(key, .fenced)
        } catch {
            if let problem = settings.diskProblem() {
                await startFailed(key, nodeFault: .diskFull, "\(problem) (\(error))")
            } else {
                await startFailed(key, error is CancellationError ? "it was being stopped" : "\(error)")
            }
        }
        return false
    }

    private func startFailed(_ key: ContainerKey, _ reason: String) async {
        let exit = ContainerExit.notStarted(reason: reason)
        await startFailed(key, await runner.gpuCause(of: exit) ?? exit)
    }

    /// Handles a start that failed because of this node, which costs no retry and lets another node take the job.
    private func startFailed(_ key: ContainerKey, nodeFault code: Reason.Code, _ reason: String) async {
        if await declineStart(key, code, because: reason) { return await runner.cleanUp(key) }
        await recordEvent(.notStarted(on: node, code, reason))
        await startFailed(key, .lost)
    }

    private func startFailed(_ key: ContainerKey, _ exit: ContainerExit) async {
        logger.warning("job.start.failed", metadata: ["job": "\(key.job)", "reason": "\(exit.message)"])
        await reportFailedStart(key, exit)
        await runner.cleanUp(key)
    }
}
