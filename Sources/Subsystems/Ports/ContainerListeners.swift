import ClusterState
import Glibc
package import JobModel
import LinuxSystem
package import Logging
package import NIO
package import Replication
import ServiceLifecycle

/// Serves the agent's API on a loopback port inside the network namespace of each job that has an API token.
///
/// This is needed because an isolated container cannot connect to its node. The socket belongs to the agent, so
/// checkpoints do not include it. Requests on it still need the token.
package struct ContainerListeners: Service {
    private struct Key: Hashable {
        let job: JobID
        let incarnation: Incarnation
        let port: Int
    }

    private let node: NodeID
    private let replica: Replica
    private let hub: ChangeHub
    private let containers: JobContainers
    private let logger: Logger
    private let group: any EventLoopGroup
    private let serve: @Sendable (any Channel) -> EventLoopFuture<Void>

    package init(
        node: NodeID,
        replica: Replica,
        hub: ChangeHub,
        containers: JobContainers,
        logger: Logger,
        group: any EventLoopGroup,
        serve: @escaping @Sendable (any Channel) -> EventLoopFuture<Void>
    ) {
        self.node = node
        self.replica = replica
        self.hub = hub
        self.containers = containers
        self.logger = logger
        self.group = group
        self.serve = serve
    }

    package func run() async throws { await cancelWhenGracefulShutdown { await reconcileUntilCancelled() } }

    private func reconcileUntilCancelled() async {
        let subscription = hub.subscribe()
        // A nil value marks a container in which listening has failed.
        var listeners: [Key: (any Channel)?] = [:]
        defer {
            subscription.end()
            for listener in listeners.values { listener?.close(promise: nil) }
        }
        subscription.wake()
        for await _ in subscription.changes {
            _ = subscription.takeChangedJobs()
            let wanted = await desiredListeners()
            for key in listeners.keys where !wanted.contains(key) {
                try? await listeners.removeValue(forKey: key)??.close()
            }
            for key in wanted.subtracting(listeners.keys) {
                guard let process = containers.processes(key.job).first else { continue }
                listeners.updateValue(await listen(key, inNamespaceOf: process), forKey: key)
            }
            // Try again soon, because a restarted agent may not have adopted the container yet.
            if listeners.count < wanted.count { subscription.wake() }
            try? await Task.sleep(for: .milliseconds(50))
        }
    }

    private func desiredListeners() async -> Set<Key> {
        var keys: Set<Key> = []
        await replica.state.visit(.on(node)) { job in
            if let port = job.agentPort, job.node == node, job.state.mayHaveContainer, job.incarnationStarted != nil {
                keys.insert(Key(job: job.id, incarnation: job.incarnation, port: port))
            }
            return true
        }
        return keys
    }

    private func listen(_ key: Key, inNamespaceOf process: Int32) async -> (any Channel)? {
        let namespace = "/proc/\(process)/ns/net"
        guard FileSystem.linkTarget(namespace) != FileSystem.linkTarget("/proc/self/ns/net") else { return nil }
        do {
            let address = try SocketAddress(ipAddress: "127.0.0.1", port: key.port)
            let socket = try await NetworkNamespace.run(at: namespace) { () throws(SystemError) in
                try Self.socket(boundTo: address)
            }
            return try await ServerBootstrap(group: group).childChannelInitializer(serve)
                .childChannelOption(.tcpOption(.tcp_nodelay), value: 1).withBoundSocket(socket).get()
        } catch {
            // A short job may have ended meanwhile.
            guard FileSystem.exists(namespace) else { return nil }
            logger.warning("job.listener.failed", metadata: ["job": "\(key.job)", "error": "\(error)"])
            return nil
        }
    }

    private static func socket(boundTo address: SocketAddress) throws(SystemError) -> Int32 {
        let number = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard number >= 0 else { throw .last("listen in", "the container") }
        let socket = OwnedDescriptor(owning: number)
        var reuses: Int32 = 1
        guard unsafe setsockopt(number, SOL_SOCKET, SO_REUSEADDR, &reuses, socklen_t(MemoryLayout<Int32>.size)) == 0,
            unsafe address.withSockAddr({ unsafe bind(number, $0, socklen_t($1)) }) == 0
        else { throw .last("listen in", "the container") }
        return socket.release()
    }
}
