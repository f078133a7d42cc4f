import Cluster
import ClusterModel
import Copies
import ImageStore
import LinuxSystem
import Logging
import NIO
import TLS
import Telemetry

/// `integration hollow`: many hollow workers in one process, and what they share.
struct HollowFleet: Sendable {
    struct Settings: Decodable {
        /// The folder of the cluster's CA.
        var authority: String
        /// A folder for the empty checkpoint store.
        var folder: String
        var seeds: [String]
        /// The address that the workers advertise; nothing listens there.
        var host: String
        /// The number of the first worker.
        var first: Int
        var count: Int
        /// The workers are spread over these sites in turn.
        var sites: [String]
        var vcpus: Double
        var partitionTimeoutSeconds: Double
        /// The period of a worker's local passes over its containers, which is one second on a real node.
        var samplingSeconds: Double
        var joinsAtOnce: Int
        /// A problem that each worker reports about itself.
        var problem: String?
        var logLevel: Logger.Level
    }

    let settings: Settings
    let authority: CertificateAuthority
    let checkpointStore: SystemCheckpointStore
    let registry = MetricsRegistry()
    let metrics: AgentMetrics
    let logger: Logger
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    init(_ settings: Settings) throws {
        self.settings = settings
        authority = try CertificateAuthority.load(from: settings.authority)
        let store = try ImageStore(folder: settings.folder, configuration: ImageStoreConfiguration(workerThreads: 1))
        checkpointStore = SystemCheckpointStore(store: store, spaceLimit: .zero)
        metrics = AgentMetrics(registry: registry)
        logger = Logger(label: "hollow") { label in
            StructuredLogHandler(label: label, level: settings.logLevel, format: .text) { WallClock.now().description }
        }
    }

    /// Joins all workers, prints `ready`, and then stands in for their shims until the process is killed.
    func run() async throws {
        let workers = try await withThrowingTaskGroup(of: HollowWorker.self) { joins in
            var workers: [HollowWorker] = []
            for offset in 0..<settings.count {
                if offset >= settings.joinsAtOnce, let worker = try await joins.next() { workers.append(worker) }
                joins.addTask { try await HollowWorker(joiningAs: settings.first + offset, in: self) }
            }
            for try await worker in joins { workers.append(worker) }
            return workers
        }
        say("ready\n")
        while true {
            for worker in workers where worker.fence.hasExpired { worker.host.freezeAll() }
            try await Task.sleep(for: .milliseconds(500))
        }
    }
}
