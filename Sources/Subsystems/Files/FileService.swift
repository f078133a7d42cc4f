package import SubsystemCore
package import JobModel
package import ClusterState
import ControlMessages
package import Jobs
import LinuxSystem
package import Logging
import Methods
package import Peers
import HTTPClient
package import Replication
package import Secrets
import ServiceLifecycle
package import Services
import Synchronization
import Transport
import Waiting

/// Supplies jobs with their files, secrets and images, and stores their output.
package final class FileService: Service {
    let node: NodeID
    let replica: Replica
    let link: any PeerLink
    let secrets: SecretManager
    let store: FileStore
    /// Nil in an agent with simulated containers.
    let nodeFiles: NodeFiles?
    let serviceCaller: ServiceCaller
    let now: @Sendable () -> Timestamp
    /// The HTTP client without a network policy.
    ///
    /// Its time limit allows for terabytes, but a stalled transfer fails much sooner.
    let unrestrictedHTTP: any HTTPClient = CurlClient(timeLimit: .seconds(86400), responseLimitBytes: 1 << 20)
    /// The client for function calls to services, with its own threads so that slow calls do not delay downloads.
    let serviceHTTP: any HTTPClient = CurlClient(
        timeLimit: .seconds(86400),
        responseLimitBytes: 1 << 20,
        threadLimit: 256
    )
    let registries = RegistryProbe()
    let retries = TransferRetries()
    let logger: Logger
    /// The IDs of the kept outputs that a user's command is storing or discarding right now.
    ///
    /// Kept output is job output that stayed on a node because it could not be stored at its destination.
    let busyOutputs = Mutex<Set<String>>([])
    /// Serializes the measuring of users' disk usage.
    let measurementLock = AsyncMutex()
    /// The users whose new jobs this node does not take, because what they keep here has filled their share.
    let fullShares = Mutex<[UserID]>([])
    /// Whether kept work has been discarded since the shares were reviewed.
    let isReviewDue = Mutex(false)

    package init(
        node: NodeID,
        replica: Replica,
        link: any PeerLink,
        secrets: SecretManager,
        store: FileStore,
        nodeFiles: NodeFiles?,
        serviceCaller: ServiceCaller,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        self.node = node
        self.replica = replica
        self.link = link
        self.secrets = secrets
        self.store = store
        self.nodeFiles = nodeFiles
        self.serviceCaller = serviceCaller
        self.logger = logger
        self.now = now
    }

    /// Deletes unneeded files periodically and, on a voter, fetches the uploads of all live jobs.
    package func run() async throws {
        await cancelWhenGracefulShutdown { [self] in
            var nextCollection = ContinuousClock.now + .seconds(60)
            var nextReview = ContinuousClock.now
            var watch = UploadWatch()
            while (try? await replica.idleBackoff.wait(.seconds(2), wakingOn: .jobs)) != nil {
                let state = await replica.state
                let isDue = nextCollection <= .now
                let isVoter = await replica.isVoter(node) || state.isSingleNode
                // Resetting the watch rechecks all jobs, which also detects files deleted from the store.
                if isDue || !isVoter { watch = UploadWatch() }
                if isVoter { watch.retry(await copyUploads(of: watch.jobsToCheck(in: state, now: .now)), now: .now) }
                if isReviewDue.withLock({ exchange(&$0, with: false) }) || nextReview <= .now {
                    await reviewShares()
                    nextReview = .now + .seconds(30)
                }
                guard isDue else { continue }
                await nodeFiles?.keptOutputs.expireFiles(now: now())
                await collectGarbage(in: state)
                await cleanUpCalls()
                nextCollection = .now + .seconds(600)
            }
        }
    }

    /// Shrinks the store to its limit, or deletes all files of one user that no job has needed lately.
    func collectGarbage(in state: ClusterState, of user: UserID? = nil) async {
        let (needed, candidates) = await onThread { [store, now] () -> (Set<FileStore.Entry>, [FileStore.Entry]) in
            // Workers keep needed files too, because any node may have the only copy.
            let needed = state.jobs(in: .needingFiles).flatMap { job in
                job.specification.files.digests.map { store.entry($0, of: job.submitter) }
            }
            var candidates: [FileStore.Entry] = []
            store.collectGarbage(keeping: Set(needed), of: user, now: now()) { entry in
                if state.isWorkerView { candidates.append(entry) }
                return !state.isWorkerView
            }
            return (Set(needed), Array(candidates.prefix(NeededFilesQuery.fileLimit)))
        }
        // A view lacks the jobs that wait or run elsewhere.
        let query = NeededFilesQuery(files: Set(candidates.map(\.qualifiedName)))
        guard !candidates.isEmpty, let wanted = try? await replica.answer(query, for: node, retries: false) else {
            return
        }
        let kept = needed.union(candidates.filter { wanted.contains($0.qualifiedName) })
        await onThread { [store, now] in
            store.collectGarbage(keeping: kept, of: user, now: now()) { query.files.contains($0.qualifiedName) }
        }
    }

    /// Fetches the uploads of these jobs that this node lacks; returns the jobs for which that failed.
    private func copyUploads(of jobs: [JobRecord]) async -> [JobID] {
        var isStored = [FileStore.Entry: Bool]()
        var failedJobs = [JobID]()
        for job in jobs where !Task.isCancelled {
            for digest in job.specification.files.uploadDigests {
                let entry = store.entry(digest, of: job.submitter)
                if isStored[entry] == nil {
                    do {
                        if !entry.hasContent {
                            await limitStorage(of: job.submitter, isLimited: job.specification.isIsolated)
                            _ = try await copy(digest, of: job, Progress(), tries: TransferRetries(delays: []))
                        }
                        isStored[entry] = true
                    } catch {
                        isStored[entry] = false
                        logger.warning("file.copy.failed", metadata: ["job": "\(job.id)", "error": "\(error)"])
                    }
                }
                if isStored[entry] == false { failedJobs.append(job.id) }
            }
        }
        return failedJobs
    }

    func requireNodeFiles() throws -> NodeFiles {
        guard let nodeFiles else { throw FileProblem("node \(node) runs no containers") }
        return nodeFiles
    }

    /// Returns the first line of a secret, which has the form `USER:PASSWORD`.
    static func credentials(in secret: [UInt8]) -> String {
        String(decoding: secret.prefix { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }, as: UTF8.self)
    }

    /// The client for everything that this node requests on behalf of a job.
    func http(for job: JobRecord) async -> any HTTPClient {
        unrestrictedHTTP.withAddressCheck(await replica.state.connectionRefusal(for: job.isolatedOwner, on: node))
    }

    /// Returns a job's record, or throws `notFound`.
    package func record(_ job: JobID) async throws -> JobRecord {
        guard let record = await replica.state.job(job) else {
            throw RPCFailure(.notFound, "node \(node) knows no job \(job)")
        }
        return record
    }

    /// Adds an event to a job's history, on a best-effort basis.
    func recordEvent(_ job: JobID, _ event: JobEvent) async {
        await bestEffort("record a transfer", of: job) {
            try await replica.propose(.job(.note([event.decision(for: job, at: now())])))
        }
    }
}

extension Subsystem {
    /// Receives uploads, and serves files, images, kept output and the results of calls.
    package static func files(_ service: FileService) -> Subsystem {
        Subsystem(
            "files",
            routes: [
                Route(bidirectional: .fileUpload, service.receive), Route(.fileFind, service.find),
                Route(streaming: .fileFetch, service.send), Route(.imageFind, service.findImage),
                Route(.imageOffer, service.offer), Route(.keptList, service.listKeptOutput),
                Route(streaming: .keptFetch, service.fetchKeptOutput), Route(.keptRetry, service.retryKeptOutput),
                Route(.keptDiscard, service.discardKeptOutput), Route(.keptOrder, service.handleOrder),
                Route(streaming: .keptRead, service.readKeptOutput), Route(.functionResultList, service.listResult),
                Route(streaming: .functionResultFetch, service.fetchResult),
            ],
            services: [service, TrashCollector(files: service)],
            problems: {
                let state = await service.replica.state
                return service.nodeFiles?.keptOutputProblem(on: service.node, in: state).map {
                    [Problem(Reason(.outputKept, node: service.node), message: $0)]
                }
                    ?? []
            }
        )
    }
}

extension Method<WireFileFetchRequest, WireFileFetchReply> {
    /// Asks whether a node has a job's file.
    ///
    /// With `replicate`, a voter first copies the file.
    static let fileFind = Self(
        .fileFind,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        lineage: .field(\.lineage),
        isLongRunning: { $0.replicate },
        timeout: { _ in .seconds(8) }
    )
    /// Streams the content of a file.
    static let fileFetch = Self(
        .fileFetch,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        streaming: .serverStream,
        lane: .copies,
        lineage: .field(\.lineage),
        isLongRunning: { _ in true }
    )
}

extension Method<WireImageOfferRequest, WireImageOfferReply> {
    /// Asks a node to look for a job's image, to unpack it, or to pack it for transfer.
    static let imageOffer = Self(
        .imageOffer,
        routing: .local,
        permission: .node,
        on: .assignedJob,
        lineage: .field(\.lineage),
        isLongRunning: { _ in true },
        timeout: { .seconds($0.step == .look ? 8 : 3600) }
    )
}
