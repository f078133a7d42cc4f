import Jobs
import LinuxSystem
import Logging
import ServiceLifecycle
import Synchronization
import Waiting

/// Keeps stopping the attempts in AWS that no driver follows any more, and deleting their folders.
@NodeActor struct OrphanCanceller: Service {
    let relay: AWSRelay
    let nodeFiles: NodeFiles
    let controller: NodeController
    let logger: Logger

    nonisolated func run() async {
        await cancelWhenGracefulShutdown {
            repeat { await cancelOrphans() } while (try? await Task.sleep(for: .seconds(60))) != nil
        }
    }

    private func cancelOrphans() async {
        let keys = await onThread { relay.keys() }
        do { try await waitUntil(every: .milliseconds(200)) { keys.isEmpty || controller.hasLease } } catch { return }
        for key in keys
        where await controller.currentRecord(of: key) == nil && !relay.followedKeys.withLock({ $0.contains(key) }) {
            relay.cancel(key)
            if relay.isPrepared(key), let failure = await relay.run(key, imageRoot: nil) {
                logger.warning("call.remote.stray", metadata: ["job": "\(key)", "error": "\(failure)"])
                continue
            }
            await relay.removeFolders(of: key, in: nodeFiles)
        }
    }
}
