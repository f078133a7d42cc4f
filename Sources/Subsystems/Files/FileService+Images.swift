package import JobModel
import ClusterState
import Containers
import ControlMessages
import Digests
import FoundationEssentials
import HTTPClient
import Jobs
import LinuxSystem
import Methods
import Peers
import Placement
import Replication
import Secrets
import SwiftProtobuf
import TLS
import Transport

// Transfers of unpacked images between nodes.
extension FileService {
    /// How many nodes are asked for an image in total and concurrently, and how many are tried as its source.
    private static let limits = (asked: 1024, atOnce: 64, tries: 4)

    func findImage(_ request: WireImageFindRequest, _ call: RPCCall) async throws -> WireImageFindReply {
        let user = UserID(rawValue: call.peer.commonName)
        let access = await replica.state.access
        let job = JobSpecification(name: "", kind: .batch, image: .rootArchive(path: request.path))
        var securityContext: SecurityContext?
        if call.peer.right != .admin {
            do {
                securityContext = try access.admit(job, of: user).map { access.securityContext(of: user, boundTo: $0) }
            } catch {
                return WireImageFindReply()
            }
        }
        let isOnNode = await nodeFiles?.hasImageSource(of: job, under: securityContext, ImageAccess()) == true
        return .with { $0.isOnNode = isOnNode }
    }

    /// Pins a registry reference to its current digest; runs on the leader.
    package func pinned(_ reference: String, for job: JobSpecification, of owner: UserID) async throws -> String {
        var access = ImageAccess()
        let account = job.scheduling.account ?? AccountID(rawValue: owner.rawValue)
        await restrictConnections(&access, for: job.isIsolated ? PeerGroup(account: account, user: owner) : nil)
        if let name = job.files.registryLogin {
            access.login = (name, { [secrets] in try await secrets.secret(name, of: owner) })
            access.loginReference = job.loginReference
        }
        return try await nodeFiles?.images.pinned(reference, access) ?? reference
    }

    /// Restricts `access` to the registries that an isolated job of `owner` may reach; nil means no restriction.
    func restrictConnections(_ access: inout ImageAccess, for owner: PeerGroup?) async {
        restrictConnections(&access, with: await replica.state.connectionRefusal(for: owner, on: node))
    }

    /// The access with which this node pulls the image of a job that runs elsewhere.
    ///
    /// A worker's view lacks the addresses that such a job must not reach, so it asks the leader.
    func imageAccess(forRemote job: JobRecord) async throws -> ImageAccess {
        var access = await imageAccess(for: job)
        restrictConnections(&access, with: try await replica.connectionRefusal(for: job.isolatedOwner, on: node))
        return access
    }

    private func restrictConnections(_ access: inout ImageAccess, with filter: (@Sendable (String, UInt16) -> String?)?)
    {
        access.connectionRefusal = filter
        var probe = registries
        probe.http = probe.http.withAddressCheck(access.connectionRefusal)
        access.probe = { [probe] in await probe.digest(of: $0, logins: $1) }
    }

    // MARK: Sending

    func offer(_ request: WireImageOfferRequest, _ call: RPCCall) async throws -> WireImageOfferReply {
        let job = try await authorizedJob(request.job, call)
        let securityContext = await replica.state.securityContext(of: job)
        let notFound = RPCFailure(.notFound, "node \(node) does not have the job's image")
        guard let nodeFiles else { throw notFound }
        guard request.step != .look else {
            if await nodeFiles.cachedImage(of: job) != nil { return WireImageOfferReply() }
            let access = await imageAccess(for: job)
            guard await nodeFiles.hasImageSource(of: job.specification, under: securityContext, access) else {
                throw notFound
            }
            return WireImageOfferReply()
        }
        return try await mappingErrors {
            let image = try await nodeFiles.imageForPeer(of: job, under: securityContext) {
                try await imageAccess(forRemote: job)
            }
            guard var image else { throw notFound }
            image.healthCheck = await nodeFiles.images.healthCheck(of: image.key, from: job.specification.image)
            let description = try JSONEncoder().encode(image)
            let digest = request.step == .pack ? try await pack(image, for: job) : ""
            return .with {
                $0.description_p = description
                $0.sha256 = digest
            }
        }
    }

    private func packedImageEntry(_ image: PreparedImage, for job: JobRecord) throws -> FileStore.Entry {
        store.entry("image-" + (try RunningDigest.of(text: image.key.rawValue)), of: job.submitter)
    }

    private func pack(_ image: PreparedImage, for job: JobRecord) async throws -> String {
        let entry = try packedImageEntry(image, for: job)
        return try await store.withLock(entry) {
            if let digest = entry[note: "known"], store.entry(digest, of: job.submitter).hasContent { return digest }
            await limitStorage(of: job.submitter, isLimited: job.specification.isIsolated)
            try store.requireSpace(for: image.size.rawValue, of: job.submitter)
            try await nodeFiles?.images.pack(image, to: entry.partialPath)
            let digest = try await store.commit(entry, of: job.submitter, expecting: nil)
            try entry.set(note: "known", to: digest)
            return digest
        }
    }

    /// Whether `digest` identifies this node's packed copy of the job's image.
    func isPacked(_ digest: String, for job: JobRecord) async -> Bool {
        guard let image = await nodeFiles?.cachedImage(of: job) else { return false }
        return (try? packedImageEntry(image, for: job))?[note: "known"] == digest
    }

    // MARK: Fetching

    /// Fetches a job's image from another node; if none supplies it, throws `notFound` with details of the attempts.
    func fetchImageFromPeer(
        for job: JobRecord,
        pinned: PinnedImage?,
        _ notFound: ContainerError
    ) async throws -> PreparedImage {
        guard let images = nodeFiles?.images else { throw notFound }
        // Another node may offer the image of another step, which only a pin would reveal.
        guard job.specification.steps == nil || pinned != nil else { throw notFound }
        // A cluster member unpacks as root, so it never takes an image from a user-owned node.
        let isUserOwned = node.owner != nil
        let peers = await nearestPeers(for: job, askingFor: Self.limits.asked).filter { isUserOwned || !$0.isOwned }
        let trustedPeers = peers.filter { $0.isVoter || $0.maySupplyImage }
        @Sendable func ask(_ step: WireImageOfferRequest.Step, of other: NodeID) async throws -> WireImageOfferReply {
            try await link.call(
                .imageOffer,
                .with {
                    $0.job = job.id.rawValue
                    $0.step = step
                },
                on: other
            )
        }
        var sources = [NodeID]()
        var unqueriedNodes = trustedPeers.prefix(Self.limits.asked).map(\.name)[...]
        while sources.isEmpty, !unqueriedNodes.isEmpty {
            sources = await holders(among: Array(unqueriedNodes.prefix(Self.limits.atOnce))) {
                _ = try await ask(.look, of: $0)
            }
            unqueriedNodes = unqueriedNodes.dropFirst(Self.limits.atOnce)
        }
        if case .registry = job.specification.image {
            // Other sites come first, because the nodes of this site probably cannot reach the registry either.
            let others = trustedPeers.reversed().filter(\.isVoter) + trustedPeers.reversed().filter { !$0.isVoter }
            sources = sources.prefix(2) + others.map(\.name).filter { !sources.contains($0) }
        }
        var failure = ""
        for source in sources.prefix(Self.limits.tries) {
            do {
                let offeredImage = try JSONDecoder().decode(
                    PreparedImage.self,
                    from: try await ask(.prepare, of: source).description_p
                )
                guard offeredImage.key.origin == pinned?.key.origin ?? offeredImage.key.origin else { continue }
                let image = try await images.importImage(offeredImage, from: source) {
                    let digest = try await ask(.pack, of: source).sha256
                    guard JobFiles.isDigest(digest) else { throw FileProblem("its reply has no valid digest") }
                    return try await Progress.reporting({
                        await self.recordEvent(job.id, .fetchingImage(from: source, progress: $0))
                    }) {
                        try await self.fetch(digest, of: job, $0, tries: self.retries) { source }.contentPath
                    }
                }
                try await images.record(offeredImage.healthCheck, of: image.key, from: job.specification.image)
                await recordEvent(job.id, .imageFetched(on: node, from: source))
                return image
            } catch {
                try Task.checkCancellation()
                failure = " Node \(source) said: \("\(error)".prefix(300))"
            }
        }
        var notFound = notFound
        if trustedPeers.count < peers.count {
            notFound.remedy +=
                " Nodes that neither vote nor may run the job were not asked for it, since the job has environment variables, secrets, files or mounts."
        } else if !peers.isEmpty {
            notFound.remedy += " No other node could supply it."
        }
        notFound.remedy += failure
        throw notFound
    }

    /// Whether a node is trusted to supply a job's image.
    ///
    /// A tampered image could read all of the job's data.
    static func maySupplyImage(_ other: NodeRecord, to job: JobSpecification) -> Bool {
        let hasNoPrivateData =
            job.environment.isEmpty && job.mounts.isEmpty && job.container.nonDefaultCapabilities.isEmpty
            && job.files.inputs.isEmpty && job.files.secrets.isEmpty && !job.files.hasOutput && !job.needsHostAccess
        let hasOneContainer = job.steps == nil && !job.hasExtraContainers
        return hasNoPrivateData && job.volumes.isEmpty && !job.usesDatasets && hasOneContainer
            || UnschedulableReason.violatedConstraint(of: job, on: other) == nil
                && !UnschedulableReason.isRefused(job, by: other)
    }
}
