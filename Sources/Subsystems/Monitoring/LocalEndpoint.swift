package import ClusterModel
package import HTTPServer
import NIOHTTP1
package import Telemetry

/// Serves an agent's own `/metrics` and `/health`, to anybody who reaches the port.
package struct LocalEndpoint: Sendable {
    private let registry: MetricsRegistry
    private let problems: @Sendable () async -> [Problem]

    package init(registry: MetricsRegistry, problems: @escaping @Sendable () async -> [Problem]) {
        (self.registry, self.problems) = (registry, problems)
    }

    /// Answers one request.
    package func respond(to request: HTTPListener.Request) async -> HTTPListener.Response {
        switch request.path {
        case ["metrics"]: return .metrics(registry.render())
        case ["health"]:
            let lines = await problems().map(\.message)
            return lines.isEmpty ? .init(.ok, "ok\n") : .init(.serviceUnavailable, lines.joined(separator: "\n") + "\n")
        default: return .init(.notFound, "This port serves /metrics and /health.\n")
        }
    }
}

extension HTTPListener.Response {
    /// Metrics in Prometheus's text format.
    static func metrics(_ text: String) -> Self { Self(.ok, text, type: "text/plain; version=0.0.4") }
}
