import ClusterState
import ControlMessages
import DatasetFiles
import Files
import FoundationEssentials
import JobModel
import LinuxSystem
import Methods
import Peers
import Replication
import SwiftProtobuf
import Synchronization
import TLS
import Transport

// The requests that users send to the node that the leader has chosen for their transfer.
extension ContentService {
    func upload(
        _ request: WireDatasetUploadRequest,
        _ laterRequests: AsyncThrowingMapSequence<RPCIncoming, WireDatasetUploadRequest>,
        _ replies: Replies<WireDatasetUploadReply>
    ) async throws {
        guard request.manifestBytes > 0, request.manifestBytes <= Manifest.byteLimit else {
            throw RPCFailure(.invalid, "an upload begins with the size of its manifest, which is at most 256 MiB")
        }
        let user = replies.call.requester
        let dataset = try await writableDataset(request.name, by: user)
        let isComplete = try await withTransferSlot(for: user, showsNames: true) {
            try await replies.send(WireDatasetUploadReply())
            var pieces = laterRequests.makeAsyncIterator()
            var bytes = [UInt8]()
            while bytes.count < request.manifestBytes, let piece = try await pieces.next(isolation: #isolation) {
                bytes += piece.data
            }
            let uploaded = try await tryOnThread { [bytes] in try Manifest(bytes: bytes) }
            // A leader of the last release would record the digest that the user names.
            let manifest = await replica.state.hasNewestFormat ? try await nextVersion(uploaded, of: dataset) : uploaded
            if !request.allowWithdrawn { try dataset.refuseWithdrawnFiles(in: manifest) }
            if request.dryRun, let missing = try await expectedSelection(of: manifest, in: dataset) {
                try await replies.send(.with { $0.missing = missing.wire })
                return false
            }
            var hasEndedEarly = false
            do {
                try await storeContent(manifest, of: dataset) { target, missing, requireSpace in
                    try await replies.send(.with { $0.missing = missing.wire })
                    var remainingBytes = missing.size(in: manifest)
                    try await WritePipeline.fill(target, with: missing) { pipeline in
                        while let piece = try await pieces.next(isolation: #isolation) {
                            try requireSpace(.zero)
                            try await pipeline.add(piece.data)
                            remainingBytes -= Int64(piece.data.count)
                        }
                        hasEndedEarly = remainingBytes > 0
                    }
                }
            } catch let error as ContentError where request.allowPartial && hasEndedEarly && error.path == nil {
                // What has arrived is kept. The error about a wrong or unwritable file would name it.
                return false
            }
            recordDraft(
                Draft(user: user, name: dataset.name, content: DatasetContent(manifest), uploaded: uploaded.digest)
            )
            return true
        }
        if isComplete { try await replies.send(.with { $0.isComplete = true }) }
    }

    func download(_ request: WireDatasetReadRequest, _ replies: Replies<WireDatasetPiece>) async throws {
        let user = replies.call.requester
        let id = request.id
        func readable() async throws -> DatasetVersion {
            try await replica.state(withDataset: id.name, on: node)
                .readableVersion(DatasetReference(id.name, id.number), for: user, at: now())
        }
        let version = try await readable()
        guard let ticket = tickets.withLock({ $0[user]?.last { $0.version == id } }), ticket.expires > .now else {
            throw RPCFailure(.unavailable, "the leader has not admitted this download on node \(node); start it again")
        }
        try await withTransferSlot(for: user, showsNames: true) {
            if request.hasFiles, case .storage = version.content.origin {
                try await cacheBucket(of: version, key: ticket.key, Progress())
            }
            try await stream(version, request, to: replies) { _ = try await readable() }
        }
    }

    func search(_ request: WireDatasetSearchRequest, _ call: RPCCall) async throws -> WireDatasetSearchReply {
        guard (1...10_000).contains(request.paths.count) else { throw RPCFailure(.invalid, "name 1 to 10,000 files") }
        let user = call.requester
        let name = DatasetID(rawValue: request.name)
        let dataset = try await replica.state(withDataset: name, on: node).managedDataset(
            name,
            by: user,
            isAdministrator: call.peer.right == .admin,
            at: now()
        )
        return try await withTransferSlot(for: user, showsNames: true) {
            // Manifests are read in two passes, so that only one is in memory at a time.
            let keptVersions = dataset.versions.filter(\.keepsFiles)
            var search = FileSearch(paths: request.paths)
            for version in keptVersions { search.collectDigests(from: try await searchedManifest(of: version)) }
            if let unknown = search.unmatchedPaths.first {
                throw RPCFailure(
                    .notFound,
                    "no version of '\(name)' has '\(unknown.prefix(200))', so nothing was withdrawn; give the path "
                        + "relative to the dataset's root"
                )
            }
            var reply = WireDatasetSearchReply()
            var commit = WireDatasetCommitRequest()
            commit.node = node.rawValue
            commit.name = request.name
            commit.dryRun = request.dryRun
            commit.lastVersion = UInt32(dataset.lastNumber)
            commit.fingerprints = search.fingerprints
            for version in keptVersions {
                let allEntries = try await searchedManifest(of: version).entries
                let remainingEntries = allEntries.filter { !search.matches($0) }
                if remainingEntries.count < allEntries.count { commit.withdrawn.append(UInt32(version.id.number)) }
                guard version.id == dataset.newestUsable?.id else { continue }
                reply.copyCount = UInt64(remainingEntries.count(where: search.isCopy))
                guard remainingEntries.count < allEntries.count, !request.dryRun else { continue }
                commit.manifest = try await prepareSuccessor(
                    of: version,
                    in: dataset,
                    with: remainingEntries,
                    for: user
                )
                commit.base = UInt32(version.id.number)
            }
            reply.withdrawal = commit
            reply.unsearched = dataset.versions.filter { !$0.keepsFiles && $0.withdrawal == nil }.map {
                UInt32($0.id.number)
            }
            return reply
        }
    }

    private func searchedManifest(of version: DatasetVersion) async throws -> Manifest {
        do { return try await manifest(of: version, for: nil, retries: TransferRetries(delays: [])) } catch let problem
            as FileProblem
        {
            throw FileProblem("\(version.id) cannot be searched (\(problem)); try again later, or withdraw it whole")
        }
    }

    private func prepareSuccessor(
        of base: DatasetVersion,
        in dataset: Dataset,
        with entries: [Manifest.Entry],
        for user: UserID
    ) async throws -> String {
        let manifest = try await tryOnThread { try Manifest(entries: entries) }
        if base.isStored {
            // `storeContent` has hard-linked the files, so only those at the file system's link limit are copied.
            try await storeContent(manifest, of: dataset) { target, missing, _ in
                try await self.copy(missing, from: self.entry(of: base).treePath, into: target)
            }
        } else {
            try await storeContent(manifest, of: dataset)
        }
        let content = DatasetContent(manifest, origin: base.content.origin)
        recordDraft(Draft(user: user, name: dataset.name, content: content, base: base.id.number))
        return manifest.digest
    }

    // MARK: Requests from the leader

    func handleOrder(_ order: WireDatasetOrder, _ call: RPCCall) async throws -> WireDatasetTransferReply {
        try await replica.requireVoter(call)
        return try await perform(order)
    }

    func perform(_ order: WireDatasetOrder) async throws -> WireDatasetTransferReply {
        let name = DatasetID(rawValue: order.name)
        let user = UserID(rawValue: order.user)
        if order.version != 0 {
            let reference = DatasetReference(name, Int(order.version))
            try await mappingErrors {
                let version = try await retryingCheck(of: name) {
                    try $0.readableVersion(reference, for: user, at: now())
                }
                try requirePresent(version)
                if order.verify { return beginVerification(of: version) }
                _ = try await sharedFolder(of: version)
                let ticket = Ticket(version: version.id, key: Array(order.key))
                tickets.withLock { $0[user] = ($0[user, default: []] + [ticket]).suffix(Self.recordLimit) }
            }
        }
        guard !order.manifest.isEmpty else { return WireDatasetTransferReply() }
        let origin = try DatasetContent.Origin(order.source)
        let draft = drafts.withLock { $0[user] ?? [] }.last {
            $0.name == name && ($0.uploaded ?? $0.content.manifest) == order.manifest && $0.content.origin == origin
                && $0.base ?? 0 == Int(order.base)
        }
        let digest = draft?.content.manifest ?? order.manifest
        let entry = store.entry(digest, of: name)
        // An uncommitted version (draft) from before a withdrawal may contain withdrawn files, and may not have been
        // deleted yet. Such a draft has a lower purge count than the dataset, and is rejected.
        let purgeCount = try await dataset(name).purgeCount(for: digest)
        guard let draft, origin == .stored ? entry.hasTree : entry.hasManifest, entry.purgeCount >= purgeCount
        else { throw RPCFailure(.unavailable, "node \(node) no longer has the prepared version; repeat the command") }
        entry.touch()
        var reply = WireDatasetTransferReply(draft.content)
        if origin == .stored { reply.imageDigest = try await imageDigest(in: entry) ?? "" }
        return reply
    }
}
