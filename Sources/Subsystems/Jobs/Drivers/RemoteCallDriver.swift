import ClusterState
import Containers
import JobModel
import LinuxSystem
import Logging
import Synchronization
import Transport
import Waiting

/// Runs a function call in AWS, and stores its result like that of a container.
///
/// One operation lasts from the start to the end. A restarted agent continues it from the call's folder.
@NodeActor struct RemoteCallDriver: JobDriver {
    let runner: JobRunner

    private static let pollInterval = Duration.milliseconds(250)

    private struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    func start(_ record: JobRecord, _ key: ContainerKey) {
        runner.runOperation(.mirror) { [self] in
            guard let relay = (host as? SystemContainerHost)?.awsRelay else {
                return await finish(key, AWSRelay.Status(error: "node \(node) sends no calls to AWS"))
            }
            relay.followedKeys.withLock { _ = $0.insert(key) }
            defer { relay.followedKeys.withLock { _ = $0.remove(key) } }
            var plan = await runner.plan(record, key)
            // The call uses none of this node's memory or GPUs.
            runner.claim = nil
            if relay.isPrepared(key) {
                // The image is needed only if the previous agent stopped before it was pushed.
                plan.image = try? await host.image(for: plan)
            } else {
                do { plan = try await prepare(plan, of: record, relay) } catch let failure as RPCFailure
                    where failure.code == .unavailable
                {
                    logger.warning("job.start.postponed", metadata: ["job": "\(job)", "reason": "\(failure)"])
                    try? await Task.sleep(for: settings.stopRetry)
                    return
                } catch {
                    let reason = error is CancellationError ? "it was being stopped" : "\(error)"
                    return await finish(key, AWSRelay.Status(error: reason))
                }
            }
            let status = await follow(key, imageRoot: plan.image?.rootFolder, relay)
            // The path of an image with layers is valid only as long as this value.
            withExtendedLifetime(plan) {}
            await finish(key, status)
        }
    }

    /// Fetches the image and the inputs as for a container, and hands them to the relay.
    private func prepare(_ first: ContainerPlan, of record: JobRecord, _ relay: AWSRelay) async throws -> ContainerPlan
    {
        let task = Task(name: "call.remote.prepare") { () async throws -> ContainerPlan in
            guard record.state == .starting else { throw Failure(description: "its folder on node \(node) is gone") }
            guard relay.offer != nil else { throw Failure(description: "node \(node) no longer sends calls to AWS") }
            var plan = first
            for hook in controller.hooks where hook is EnvironmentHook || hook is ImageHook || hook is FilesHook {
                try await hook.prestart(&plan, of: record, in: runner.hookContext)
            }
            // The agent would read a folder of the node with its own rights, and not with the user's.
            guard let image = plan.image, !image.key.isHostFolder, !image.key.isNodeRoot else {
                throw Failure(
                    description: "a folder of a node cannot be its image in AWS; use an archive or a registry"
                )
            }
            // Without a lease the call may already run elsewhere.
            try await waitUntil(every: Self.pollInterval) { fence.mayRun }
            guard await current(plan.key)?.state == .starting else { throw CancellationError() }
            try await tryOnThread { [plan] in try relay.prepare(plan, image, function: record.parent ?? record.id) }
            return plan
        }
        await runner.onAbort { _ in task.cancel() }
        return try await task.value
    }

    /// Runs the relay's program, and meanwhile passes on its start, its log and a cancellation.
    private func follow(_ key: ContainerKey, imageRoot: String?, _ relay: AWSRelay) async -> AWSRelay.Status {
        let watcher = Task(name: "call.remote.watch") {
            var note: String?
            repeat {
                let moment = now()
                let status = await onThread {
                    relay.updateLog(of: key, at: moment, isLast: false)
                    return relay.status(of: key)
                }
                guard let record = await current(key), record.state != .stopping else {
                    relay.cancel(key)
                    continue
                }
                var commands = startReport(status, to: record)
                if let text = status.note, text != note {
                    commands.insert(.recordEvent(JobEvent(.queued, text), of: job, at: moment), at: 0)
                }
                note = status.note
                if !commands.isEmpty { await report(commands) }
            } while (try? await Task.sleep(for: Self.pollInterval)) != nil
        }
        if await current(key)?.state == .stopping { relay.cancel(key) }
        var failure = await relay.run(key, imageRoot: imageRoot)
        // A service manager may kill the program before the agent. Another run finds the attempt again.
        for _ in 1...2 where failure != nil {
            try? await Task.sleep(for: .seconds(2))
            failure = await relay.run(key, imageRoot: imageRoot)
        }
        watcher.cancel()
        await watcher.value
        let moment = now()
        var status = await onThread {
            relay.updateLog(of: key, at: moment, isLast: true)
            return relay.status(of: key)
        }
        if let failure {
            logger.warning("call.remote.failed", metadata: ["job": "\(key)", "error": "\(failure)"])
            status.error = failure
        }
        return status
    }

    private func startReport(_ status: AWSRelay.Status, to record: JobRecord) -> [Command] {
        guard record.state == .starting, let started = status.started else { return [] }
        let time = min(max(Timestamp(seconds: started), record.stateSince), now())
        return [.job(.started(job: job, incarnation: record.incarnation, time: time))]
    }

    /// Stores the result, reports the end, and deletes the folder.
    private func finish(_ key: ContainerKey, _ status: AWSRelay.Status) async {
        // Wait for a lease, which proves that the call is still this node's.
        _ = try? await waitUntil(every: Self.pollInterval) { fence.mayRun }
        if let record = await current(key) {
            var commands = startReport(status, to: record)
            let exit = status.exit
            var stored: [Command] = []
            // The relay warns only about files that it has left out of the result.
            let doubt = status.warning.map { Doubt(.output, $0.hasSuffix(".") ? String($0.dropLast()) : $0) }
            var isWhole = true
            if exit.isSuccess, let doubt { isWhole = await runner.reportDoubt(doubt) }
            if isWhole {
                stored = await CallHook(host: host as? any CallHost)
                    .exited(key, with: exit, lastSample: nil, in: runner.hookContext)
            }
            let time = min(max(status.ended.map { Timestamp(seconds: $0) } ?? now(), record.stateSince), now())
            commands += stored
            commands.append(
                .job(.exited(job: job, incarnation: key.incarnation, exit: exit, consumed: nil, time: time))
            )
            // No outcome means that the agent is stopping. Keep the folder, which the agent needs after its restart.
            guard await !report(commands).isEmpty else { return }
            // Wait until the local state shows the end. Otherwise the missing folder would cause a new attempt.
            _ = try? await waitUntil(every: .milliseconds(20)) { await current(key) == nil }
        }
        guard let host = host as? SystemContainerHost else { return }
        await host.discardInputs(of: job)
        // `cancelOrphanedRemoteCalls` needs the folder to stop the attempt and to delete its files in S3.
        if !status.isUnsettled { await host.removeRemoteCall(key) }
        if let record = await newestState.job(job), record.specification.isIsolated {
            await bestEffort("count a log", of: key) { try await host.chargeLogs(of: key, to: record.submitter) }
        }
    }

    private func current(_ key: ContainerKey) async -> JobRecord? { await controller.mirroredJob(key) }
}

extension SystemContainerHost {
    /// Deletes the files of an attempt in AWS, but not its log.
    fileprivate func removeRemoteCall(_ key: ContainerKey) async {
        for folder in [outputFolder(of: key), awsRelay?.folder(of: key).path].compactMap(\.self) {
            await onThread { bestEffort("remove a call's folder", of: key) { try FileSystem.removeAll(folder) } }
        }
    }
}

extension NodeController {
    /// Keeps stopping the attempts in AWS that no driver follows any more, and deleting their folders.
    func cancelOrphanedRemoteCalls() async {
        guard let host = host as? SystemContainerHost, let relay = host.awsRelay else { return }
        repeat {
            await cancelOrphans(of: relay, on: host)
            if relay.offer == nil, await onThread({ relay.keys().isEmpty }) { return }
        } while (try? await Task.sleep(for: .seconds(60))) != nil
    }

    private func cancelOrphans(of relay: AWSRelay, on host: SystemContainerHost) async {
        let keys = await onThread { relay.keys() }
        do { try await waitUntil(every: .milliseconds(200)) { keys.isEmpty || fence.mayRun } } catch { return }
        for key in keys where await mirroredJob(key) == nil && !relay.followedKeys.withLock({ $0.contains(key) }) {
            relay.cancel(key)
            if relay.isPrepared(key), let failure = await relay.run(key, imageRoot: nil) {
                logger.warning("call.remote.stray", metadata: ["job": "\(key)", "error": "\(failure)"])
                continue
            }
            await host.removeRemoteCall(key)
        }
    }
}
