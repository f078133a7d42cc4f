import ClusterState
import Containers
package import JobModel
import LinuxSystem
import Synchronization
import Waiting

// Calls that can block for a long time, and must not delay other jobs.
extension SystemContainerHost {
    /// Runs the body on dedicated threads if the job uses node paths, because a mount can hang after it was checked.
    func offloadingBlockingIO(
        of job: JobSpecification,
        _ body: @escaping @Sendable () async throws -> Void
    ) async throws {
        if job.touchesNodePaths { try await ThreadExecutor.run(body) } else { try await body() }
    }

    /// Disconnects and kills what a blocked start has created, so that its program does not run later.
    package func disableBlockedStart(of key: ContainerKey) async {
        // Both fail if the start has not created the container yet.
        try? await runtime.blockNetwork(of: id(key))
        try? await runtime.kill(id(key))
    }

    /// Waits up to ten minutes for the paths' file servers to respond; does not wait if the job is being stopped.
    func waitUntilResponsive(_ paths: [String], for job: JobRecord) async throws {
        let timeout = Duration.seconds(job.state == .stopping ? 0 : 600)
        let isUnresponsive: (any Error) -> Bool = { $0 is ContainerError }
        try await withRetries(.constant(.seconds(2)), within: timeout, if: isUnresponsive) {
            try await nodeFiles.requireResponsive(paths)
        }
    }

    /// Runs a copy to these paths, and abandons it if it is cancelled or their file servers stop responding.
    func copying<Value: Sendable>(
        to paths: [String],
        for job: JobRecord,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        guard !paths.isEmpty else { return try await body() }
        return try await withThrowingTaskGroup(of: Value?.self) { group in
            group.addTask(name: "output.wait") {
                try await Task(name: "output.copy") { try await body() }.valueUnlessAbandoned()
            }
            group.addTask(name: "output.watch") {
                while (try? await Task.sleep(for: .seconds(60))) != nil {
                    try await self.waitUntilResponsive(paths, for: job)
                }
                return nil
            }
            defer { group.cancelAll() }
            for try await case let value? in group { return value }
            throw CancellationError()
        }
    }

    /// Sets the memory limit on a separate thread, because the write blocks while the kernel reclaims memory.
    package func setMemoryShare(_ share: ByteCount, of key: ContainerKey) async throws {
        guard let group = countersByContainer.withLock({ $0[key] })?.group else { return }
        try await tryOnThread { [runtime, id = id(key)] in
            try group.setMemoryLimit(share)
            runtime.copyMemoryLimit(share, toContainersOf: id)
        }
    }
}

extension JobSpecification {
    /// The host path of the job's image, if it has one.
    var imagePaths: [String] { pathsOnNode.dropLast(mounts.count) }
}
