package import ClusterModel
package import Methods
package import Replication
package import ServiceLifecycle

/// One thing that an agent can do, with all that it takes; an agent is a list of these.
package struct Subsystem: Sendable {
    /// One word, in lower case.
    let name: String
    /// The methods that it answers.
    package let routes: [Route]
    /// What the leader does for it; every term begins with these values.
    package let controllers: [any LeaderController]
    /// What runs on every agent, in the order of starting; they stop in the reverse one.
    package let services: [any Service]
    /// What is wrong with it now, for `godwit status`.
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

    /// The same on a node where nothing of it runs; its routes still tell where calls belong.
    package var idle: Subsystem { Subsystem(name, routes: routes) }
}

extension [Subsystem] {
    /// What is wrong with any of them, in their order.
    package func problems() async -> [Problem] {
        var problems: [Problem] = []
        for subsystem in self { problems += await subsystem.problems() }
        return problems
    }
}

/// Does something again and again until the agent stops: at once, and then at each ``Ticker``.
package func repeatUntilShutdown(every period: Duration, _ body: @escaping @Sendable () async -> Void) async {
    await cancelWhenGracefulShutdown {
        while !Task.isCancelled {
            await body()
            try? await Ticker.wait(period)
        }
    }
}

/// The same, but less often while it is idle; `body` says what its next pass depends on, as ``IdleBackoff`` wants it.
package func repeatUntilShutdown(
    every period: Duration,
    unless idleBackoff: IdleBackoff,
    _ body: @escaping @Sendable () async -> IdleBackoff.Concern?
) async {
    await cancelWhenGracefulShutdown {
        while !Task.isCancelled { try? await idleBackoff.wait(period, minding: await body()) }
    }
}
