package import ClusterModel
package import Methods
package import Replication
package import ServiceLifecycle

/// One feature of the agent, with its routes, controllers and services; an agent is a list of subsystems.
package struct Subsystem: Sendable {
    /// One word, in lower case.
    let name: String
    /// The RPC methods that the subsystem serves.
    package let routes: [Route]
    /// Its leader controllers; every term starts from these initial values.
    package let controllers: [any LeaderController]
    /// Its services on every agent; they start in this order, and stop in reverse.
    package let services: [any Service]
    /// Returns the subsystem's current problems, for `godwit status`.
    let problems: @Sendable () async -> [Problem]

    package init(
        _ name: String,
        routes: [Route] = [],
        controllers: [any LeaderController] = [],
        services: [any Service] = [],
        problems: @escaping @Sendable () async -> [Problem] = { [] }
    ) {
        self.name = name
        self.routes = routes
        self.controllers = controllers
        self.services = services
        self.problems = problems
    }

    /// A copy without controllers or services, for a node that only forwards this subsystem's calls.
    package var forwardingOnly: Subsystem { Subsystem(name, routes: routes) }
}

extension [Subsystem] {
    /// The problems of all subsystems, in order.
    package func problems() async -> [Problem] {
        var problems: [Problem] = []
        for subsystem in self { problems += await subsystem.problems() }
        return problems
    }
}

/// Runs `body` at once and then at each ``Ticker`` tick, until the agent stops.
package func repeatUntilShutdown(every period: Duration, _ body: @escaping @Sendable () async -> Void) async {
    await cancelWhenGracefulShutdown {
        while !Task.isCancelled {
            await body()
            try? await Ticker.wait(period)
        }
    }
}

/// Runs `body` periodically, but less often when idle.
///
/// `body` returns the kind of change that should wake it, or nil to keep its period.
package func repeatUntilShutdown(
    every period: Duration,
    unless idleBackoff: IdleBackoff,
    _ body: @escaping @Sendable () async -> IdleBackoff.WakeScope?
) async {
    await cancelWhenGracefulShutdown {
        while !Task.isCancelled { try? await idleBackoff.wait(period, wakingOn: await body()) }
    }
}
