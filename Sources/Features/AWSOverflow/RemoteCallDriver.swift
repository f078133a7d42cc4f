import Calls
import ClusterState
import Containers
import JobModel
import Jobs
import LinuxSystem
import Logging
import Synchronization
import Transport
import Waiting

/// Runs a function call in AWS, and stores its result like that of a container.
///
/// A restarted agent continues a run from the call's folder.
struct RemoteCallDriver: FeatureDriver {
    let relay: AWSRelay
    let host: any FileHost
    let results: CallResults

    func run(_ record: JobRecord, _ key: ContainerKey, in context: RunContext) async {
        relay.followedKeys.withLock { _ = $0.insert(key) }
        defer { relay.followedKeys.withLock { _ = $0.remove(key) } }
        await RemoteAttemptRun(key: key, relay: relay, host: host, results: results, context: context).run(record)
    }
}

/// Follows one attempt from its preparation to its end.
@NodeActor private struct RemoteAttemptRun {
    let key: ContainerKey
    let relay: AWSRelay
    let host: any FileHost
    let results: CallResults
    let context: RunContext

    private static let pollInterval = Duration.milliseconds(250)

    private struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    func run(_ record: JobRecord) async {
        var plan = await context.plan(record, key)
        // The call uses none of this node's memory or GPUs.
        context.releaseResources()
        if relay.isPrepared(key) {
            // The image is needed only if the previous agent stopped before it was pushed.
            plan.image = try? await context.image(for: plan)
        } else {
            do { plan = try await prepare(plan, of: record) } catch let failure as RPCFailure
                where failure.code == .unavailable
            {
                context.logger.warning("job.start.postponed", metadata: ["job": "\(key.job)", "reason": "\(failure)"])
                return await context.waitBeforeRetry()
            } catch {
                let reason = error is CancellationError ? "it was being stopped" : "\(error)"
                return await finish(AWSRelay.Status(error: reason))
            }
        }
        let status = await follow(imageRoot: plan.image?.rootFolder)
        // The path of an image with layers is valid only as long as this value.
        withExtendedLifetime(plan) {}
        await finish(status)
    }

    /// Fetches the image and the inputs as for a container, and hands them to the relay.
    private func prepare(_ first: ContainerPlan, of record: JobRecord) async throws -> ContainerPlan {
        let task = Task(name: "call.remote.prepare") { () async throws -> ContainerPlan in
            guard record.state == .starting else {
                throw Failure(description: "its folder on node \(context.node) is gone")
            }
            guard relay.offer != nil else {
                throw Failure(description: "node \(context.node) no longer sends calls to AWS")
            }
            var plan = first
            try await context.fetchInputs(into: &plan, of: record)
            // The agent would read a folder of the node with its own rights, and not with the user's.
            guard let image = plan.image, !image.key.isHostFolder, !image.key.isNodeRoot else {
                throw Failure(
                    description: "a folder of a node cannot be its image in AWS; use an archive or a registry"
                )
            }
            // Without a lease the call may already run elsewhere.
            try await waitUntil(every: Self.pollInterval) { context.hasLease }
            guard await currentRecord?.state == .starting else { throw CancellationError() }
            try await tryOnThread { [plan] in try relay.prepare(plan, image, function: record.parent ?? record.id) }
            return plan
        }
        await context.onAbort { task.cancel() }
        return try await task.value
    }

    /// Runs the relay's program, and meanwhile passes on its start, its log and a cancellation.
    private func follow(imageRoot: String?) async -> AWSRelay.Status {
        let watcher = Task(name: "call.remote.watch") {
            var note: String?
            repeat {
                let moment = context.now()
                let status = await onThread {
                    relay.updateLog(of: key, at: moment, isLast: false)
                    return relay.status(of: key)
                }
                guard let record = await currentRecord, record.state != .stopping else {
                    relay.cancel(key)
                    continue
                }
                var commands = startReport(status, to: record)
                if let text = status.note, text != note {
                    commands.insert(.recordEvent(JobEvent(.queued, text), of: key.job, at: moment), at: 0)
                }
                note = status.note
                if !commands.isEmpty { await context.report(commands) }
            } while (try? await Task.sleep(for: Self.pollInterval)) != nil
        }
        if await currentRecord?.state == .stopping { relay.cancel(key) }
        var failure = await relay.run(key, imageRoot: imageRoot)
        // A service manager may kill the program before the agent. Another run finds the attempt again.
        for _ in 1...2 where failure != nil {
            try? await Task.sleep(for: .seconds(2))
            failure = await relay.run(key, imageRoot: imageRoot)
        }
        watcher.cancel()
        await watcher.value
        let moment = context.now()
        var status = await onThread {
            relay.updateLog(of: key, at: moment, isLast: true)
            return relay.status(of: key)
        }
        if let failure {
            context.logger.warning("call.remote.failed", metadata: ["job": "\(key)", "error": "\(failure)"])
            status.error = failure
        }
        return status
    }

    private func startReport(_ status: AWSRelay.Status, to record: JobRecord) -> [Command] {
        guard record.state == .starting, let started = status.started else { return [] }
        let time = min(max(Timestamp(seconds: started), record.stateSince), context.now())
        return [.job(.started(job: key.job, incarnation: record.incarnation, time: time))]
    }

    /// Stores the result, reports the end, and deletes the folder.
    private func finish(_ status: AWSRelay.Status) async {
        // Wait for a lease, which proves that the call is still this node's.
        _ = try? await waitUntil(every: Self.pollInterval) { context.hasLease }
        if let record = await currentRecord {
            var commands = startReport(status, to: record)
            let exit = status.exit
            var stored: [Command] = []
            // The relay warns only about files that it has left out of the result.
            let doubt = status.warning.map { Doubt(.output, $0.hasSuffix(".") ? String($0.dropLast()) : $0) }
            var isWhole = true
            if exit.isSuccess, let doubt { isWhole = await context.reportDoubt(doubt) }
            if isWhole {
                stored = await results.store(of: key, after: exit, in: context) { [key, relay, host] paths, call in
                    try await relay.folder(of: key).extractFiles(
                        paths,
                        of: call,
                        to: host.nodeFiles.outputFolder(of: key)
                    )
                }
            }
            let time = min(
                max(status.ended.map { Timestamp(seconds: $0) } ?? context.now(), record.stateSince),
                context.now()
            )
            commands += stored
            commands.append(
                .job(.exited(job: key.job, incarnation: key.incarnation, exit: exit, consumed: nil, time: time))
            )
            // No outcome means that the agent is stopping. Keep the folder, which the agent needs after its restart.
            guard await !context.report(commands).isEmpty else { return }
            // Wait until the local state shows the end. Otherwise the missing folder would cause a new attempt.
            _ = try? await waitUntil(every: .milliseconds(20)) { await currentRecord == nil }
        }
        await host.nodeFiles.discardInputs(of: key.job)
        // `OrphanCanceller` needs the folder to stop the attempt and to delete its files in S3.
        if !status.isUnsettled { await relay.removeFolders(of: key, in: host.nodeFiles) }
        if let record = await context.newestState.job(key.job), record.specification.isIsolated {
            await bestEffort("count a log", of: key) { try await host.chargeLogs(of: key, to: record.submitter) }
        }
    }

    private var currentRecord: JobRecord? { get async { await context.currentRecord(of: key) } }
}
