package import Capabilities
package import ClusterModel
import ClusterState
import ControlMessages
package import Jobs
import LinuxSystem
package import Logging
import Methods
package import Peers
import Providers
package import Replication
package import Secrets
import ServiceLifecycle
import Synchronization
import Transport

/// Brings jobs their files, secrets and images, and takes their output to storage.
package final class FileService: Service {
    let node: NodeID
    let replica: Replica
    let link: any PeerLink
    let secrets: SecretKeeper
    let store: FileStore
    /// Nil where containers are not real.
    let host: SystemContainerHost?
    let now: @Sendable () -> Timestamp
    /// A day is for terabytes; what stalls ends sooner.
    let http: any HTTPClient = CurlClient(timeLimit: .seconds(86400), answerLimitBytes: 1 << 20)
    let persistence = Persistence()
    private let logger: Logger

    package init(
        node: NodeID,
        replica: Replica,
        link: any PeerLink,
        secrets: SecretKeeper,
        store: FileStore,
        host: SystemContainerHost?,
        logger: Logger,
        now: @escaping @Sendable () -> Timestamp
    ) {
        (self.node, self.replica, self.link, self.secrets, self.store) = (node, replica, link, secrets, store)
        (self.host, self.logger, self.now) = (host, logger, now)
    }

    /// Has a voter keep all uploads that live jobs need, and every node its store within bounds.
    package func run() async throws {
        await cancelWhenGracefulShutdown { [self] in
            var (nextCollection, pauses) = (
                ContinuousClock.now + .seconds(60), [FileStore.Entry: ContinuousClock.Instant]()
            )
            while (try? await replica.calm.wait(.seconds(2), minding: .jobs)) != nil {
                let isDue = nextCollection <= .now
                guard await replica.state.count(of: .needingFiles) > 0 || isDue else { continue }
                let needed = await neededFiles()
                pauses = pauses.filter { $0.value > .now }
                for (entry, upload) in needed where pauses[entry] == nil && !Task.isCancelled {
                    pauses[entry] = .now + .seconds(60)
                    do {
                        _ = try await self.copy(
                            upload.digest,
                            of: upload.job,
                            Progress(),
                            tries: Persistence(pauses: [])
                        )
                    } catch {
                        logger.warning("file.copy.failed", metadata: ["job": "\(upload.job.id)", "error": "\(error)"])
                    }
                }
                guard isDue else { continue }
                await onThread { [store, now] in store.collect(keeping: Set(needed.keys), now: now()) }
                nextCollection = .now + .seconds(600)
            }
        }
    }

    private func neededFiles() async -> [FileStore.Entry: (digest: String, job: JobRecord)] {
        let state = await replica.state
        let votes = await replica.votes(node) || state.nodes.isEmpty
        var needed: [FileStore.Entry: (digest: String, job: JobRecord)] = [:]
        for job in state.jobs(in: .needingFiles) {
            for digest in job.specification.files.digests {
                let entry = store.entry(digest, of: job.submitter)
                // Whoever has one may have the only copy.
                if needed[entry] == nil, entry.hasContent || votes && job.specification.files.uploads.contains(digest) {
                    needed[entry] = (digest, job)
                }
            }
        }
        return needed
    }

    func record(_ job: JobID) async throws -> JobRecord {
        guard let record = await replica.state.job(job) else {
            throw RPCFailure(.notFound, "node \(node) knows no job \(job)")
        }
        return record
    }

    /// Adds a line to a job's story, if a leader takes it.
    func tell(_ job: JobID, _ sentence: String) async {
        _ = try? await replica.propose(
            .job(.note([Decision(time: now(), job: job, kind: .transferred, sentence: sentence)]))
        )
    }
}

extension Capability {
    /// Takes uploads, and gives them and images to the nodes that need them.
    package static func files(_ service: FileService) -> Capability {
        Capability(
            "files",
            routes: [
                Route(exchanging: .fileUpload, service.receive), Route(.fileFind, service.find),
                Route(streaming: .fileFetch, service.send), Route(.imageFind, service.findImage),
                Route(.imageOffer, service.offer),
            ],
            services: [service],
            problems: { [service.host?.keptOutputProblem].compactMap(\.self) }
        )
    }
}

extension Method<WireFileFetchRequest, WireFileFetchReply> {
    /// Whether a node has a file of a job.
    static let fileFind = Self(
        .fileFind,
        place: .here,
        right: .node,
        on: .heldJob,
        lineage: .field(\.lineage),
        timeout: { _ in .seconds(8) }
    )
    /// Its content.
    static let fileFetch = Self(
        .fileFetch,
        place: .here,
        right: .node,
        on: .heldJob,
        flow: .replies,
        lane: .copies,
        lineage: .field(\.lineage),
        isEndless: { _ in true }
    )
}

extension Method<WireImageOfferRequest, WireImageOfferReply> {
    /// Has a node look for the image of a job, unpack it, or pack it.
    static let imageOffer = Self(
        .imageOffer,
        place: .here,
        right: .node,
        on: .heldJob,
        since: 9,
        lineage: .field(\.lineage),
        isEndless: { _ in true },
        timeout: { .seconds($0.step == .look ? 8 : 3600) }
    )
}
