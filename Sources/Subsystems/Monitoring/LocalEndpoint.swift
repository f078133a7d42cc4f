package import ClusterState
package import ClusterModel
package import HTTPServer
import NIOHTTP1
package import Telemetry

/// Serves an agent's own `/metrics` and `/health`, to anybody who reaches the port.
package struct LocalEndpoint: Sendable {
    private let registry: MetricsRegistry
    private let problems: @Sendable () async -> [Problem]
    private let state: @Sendable () async -> ClusterState

    package init(
        registry: MetricsRegistry,
        state: @escaping @Sendable () async -> ClusterState = { ClusterState() },
        problems: @escaping @Sendable () async -> [Problem]
    ) {
        self.registry = registry
        self.state = state
        self.problems = problems
    }

    /// Answers one request.
    package func respond(to request: HTTPListener.Request) async -> HTTPListener.Response {
        let state = await state()
        let viewer = state.visibility(for: .anonymous)
        switch request.path {
        case ["metrics"]: return .metrics(registry.render(), for: viewer)
        case ["health"]:
            let lines = state.problems(await problems(), for: viewer).filter { !$0.isWorkloadProblem }.map(\.message)
            return lines.isEmpty ? .init(.ok, "ok\n") : .init(.serviceUnavailable, lines.joined(separator: "\n") + "\n")
        default: return .init(.notFound, "This port serves /metrics and /health.\n")
        }
    }
}

extension HTTPListener.Response {
    /// Metrics in Prometheus's text format.
    static func metrics(_ text: String) -> Self { Self(.ok, text, type: "text/plain; version=0.0.4") }

    /// The metrics of a node, without the series of jobs that the viewer may not see.
    static func metrics(_ text: String, for viewer: Visibility) -> Self {
        guard viewer.isRestricted else { return metrics(text) }
        let lines = text.split(separator: "\n").filter { line in
            guard let label = line.firstRange(of: #"user=""#) else { return true }
            let owner: Substring = line.suffix(from: label.upperBound).prefix { $0 != "\"" }
            return viewer.includes(owner: UserID(rawValue: String(owner)))
        }
        return metrics(lines.map { $0 + "\n" }.joined())
    }
}
