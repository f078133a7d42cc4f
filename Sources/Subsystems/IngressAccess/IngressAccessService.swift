import ClusterModel
import ClusterState
package import HAProxy
import HTTPServer
import Ingress
import LinuxSystem
package import NIO
package import Replication
import ServiceLifecycle
import SubsystemCore

/// Answers the questions of this node's proxy about logins, and keeps its access log within its limits.
package actor IngressAccessService: Service {
    private let access: RouteAccess
    private let proxy: ProxyProcess
    private let settings: ProxySettings
    private let hub: ChangeHub
    private let group: any EventLoopGroup
    private let logins: RouteLogins
    /// Why the proxy cannot ask about logins; nil while it can.
    private var failure: String?

    package init(
        _ access: RouteAccess,
        proxy: ProxyProcess,
        settings: ProxySettings,
        hub: ChangeHub,
        group: any EventLoopGroup
    ) {
        self.access = access
        self.proxy = proxy
        self.settings = settings
        self.hub = hub
        self.group = group
        logins = RouteLogins(now: access.now) { try await access.admission(ofKey: $0, on: $1) }
    }

    package func run() async {
        await cancelWhenGracefulShutdown {
            await withDiscardingTaskGroup { tasks in
                if self.settings.isEnabled {
                    tasks.addTask(name: "ingress.loginRoutes") { await self.followRoutes() }
                    tasks.addTask(name: "ingress.logins") { await self.serveLogins() }
                }
                // A former ingress node must delete its old logs too.
                let pause = Duration.seconds(self.settings.isEnabled ? 60 : 86400)
                repeat { await self.pruneAccessLog() } while (try? await Task.sleep(for: pause)) != nil
            }
        }
    }

    /// One problem for each service whose login does not work on this node, and one for the node if it is at fault.
    func problems() async -> [Problem] {
        let noURL = "Browsers cannot sign in at a route with a login; an administrator sets `ingress.login`."
        guard let text = failure ?? (settings.loginURL == nil ? noURL : nil) else { return [] }
        let isNodeFault = failure != nil
        let problems = await Set(logins.targets.values.map(\.service)).sorted().prefix(20).map {
            Problem(Reason(.ingressProblem, node: access.node, job: $0), message: "Ingress: \(text)")
        }
        guard isNodeFault, !problems.isEmpty else { return problems }
        let message = "The ingress on \(access.node) cannot check logins."
        return problems + [Problem(Reason(.ingressProblem, node: access.node), message: message)]
    }

    private func followRoutes() async {
        let subscription = hub.subscribe(toAll: true)
        defer { subscription.end() }
        subscription.wake()
        for await _ in subscription.changes {
            _ = subscription.takeChangedJobs()
            await logins.follow(access.replica.state.routedServices(on: access.node))
        }
    }

    private func serveLogins() async {
        var listener: (any Channel)?
        repeat {
            if listener == nil {
                do {
                    listener = try await listen()
                    failure = nil
                } catch { failure = "Routes with a login admit nobody: \(error)" }
            }
            await logins.closeEndedSessions { [proxy] in await proxy.closeStreams(where: $0) }
        } while (try? await Task.sleep(for: RouteLogins.period)) != nil
        try? await listener?.close()
    }

    private func listen() async throws -> any Channel {
        try await proxy.prepareFolder()
        var limits = HTTPListener.Limits()
        limits.methods = nil
        limits.connections = 2048
        limits.headerBytes = 2 * Int(settings.headerLimit.rawValue)
        let pages = LoginPages(logins: logins, loginURL: settings.loginURL)
        let server = HTTPListener(host: settings.loginSocket, port: 0, group: group, limits: limits) {
            await pages.respond(to: $0)
        }
        let channel = try await server.listenOnUnixSocket()
        do { try await proxy.shareLoginSocket() } catch {
            try? await channel.close()
            throw error
        }
        return channel
    }

    private func pruneAccessLog() async {
        guard let log = settings.accessLog else { return }
        let now = access.now()
        await onThread { _ = bestEffort("shorten the access log") { try log.prune(at: now) } }
    }
}
