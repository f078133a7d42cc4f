import HTTPServer
import Logging
import NIO
import ServiceLifecycle

/// Serves the metrics port and logs its number, which the kernel chooses for `metrics.port: 0`.
struct MetricsListener: Service {
    let listener: HTTPListener
    let logger: Logger

    func run() async throws {
        let channel = try await listener.listen()
        logger.info("metrics.listening", metadata: ["port": "\(channel.localAddress?.port ?? 0)"])
        try? await gracefulShutdown()
        try? await channel.close()
    }
}
