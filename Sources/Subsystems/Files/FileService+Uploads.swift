package import JobModel
import ClusterState
import Containers
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import Peers
import Raft
import Replication
import Secrets
import SwiftProtobuf
import TLS
import Transport

// Files that users upload with a job. The leader receives them, and other nodes fetch them by their SHA-256. A transfer
// can resume from any node that has the file, because the receiver verifies the digest before it uses the file.
extension FileService {
    private static let chunkBytes = 256 << 10
    /// How many nodes of this site are asked whether they have a file.
    private static let neighbourLimit = 16

    func receive(
        _ request: WireFileUploadRequest,
        _ laterRequests: AsyncThrowingMapSequence<RPCIncoming, WireFileUploadRequest>,
        _ replies: Replies<WireFileUploadReply>
    ) async throws {
        guard JobFiles.isDigest(request.sha256), let size = Int64(exactly: request.sizeBytes) else {
            throw RPCFailure(.invalid, "an upload begins with its SHA-256 and its size")
        }
        let owner = UserID(rawValue: replies.call.peer.commonName)
        let entry = store.entry(request.sha256, of: owner)
        try await mappingErrors {
            if !entry.hasContent {
                let isLimited = await replica.state.access.isEnforced(.privacy) && replies.call.peer.right != .admin
                await limitStorage(of: owner, isLimited: isLimited)
                // Check before the entry's folder is made, which takes an inode even if no data follows.
                try store.requireSpace(for: size - min(size, entry.partialSize), of: owner)
            }
            try await store.withLock(entry) {
                guard !entry.hasContent else { return }
                let writer = try store.writer(to: entry, truncating: entry.partialSize > size)
                try await replies.send(.with { $0.offsetBytes = UInt64(writer.size) })
                for try await piece in laterRequests {
                    guard Int64(piece.data.count) <= size - writer.size else {
                        throw FileProblem("the file has grown during the upload")
                    }
                    try writer.append(Array(piece.data))
                }
                try await store.commit(entry, of: owner, expecting: request.sha256)
            }
        }
        try await replicate(request.sha256, of: owner)
        var reply = WireFileUploadReply()
        reply.offsetBytes = request.sizeBytes
        reply.isComplete = true
        try await replies.send(reply)
    }

    /// Adds one user's upload to another user's uploads, and returns its size; nil if this node lacks the file.
    package func shareUpload(_ digest: String, of user: UserID, with other: UserID) async throws -> ByteCount? {
        await recover(digest, of: user)
        let size = try await mappingErrors { try await store.share(digest, of: user, with: other) }
        if size != nil, user != other { try await replicate(digest, of: other) }
        return size
    }

    // MARK: Sending

    func find(_ request: WireFileFetchRequest, _ call: RPCCall) async throws -> WireFileFetchReply {
        if request.replicate { try await fetchReplica(request, call) }
        let size = try await content(for: request, call).size
        return .with { $0.sizeBytes = UInt64(size) }
    }

    func send(_ request: WireFileFetchRequest, _ replies: Replies<WireFileFetchReply>) async throws {
        let (path, size) = try await content(for: request, replies.call)
        let reader = try PartReader(path, min(Int64(clamping: request.offsetBytes), size)..<size)
        while case let bytes = try reader.read(upTo: Self.chunkBytes), !bytes.isEmpty {
            var reply = WireFileFetchReply()
            reply.sizeBytes = UInt64(size)
            reply.data = Data(bytes)
            try await replies.send(reply)
        }
    }

    private func content(for request: WireFileFetchRequest, _ call: RPCCall) async throws -> (path: String, size: Int64)
    {
        let entry =
            request.user.isEmpty ? try await entry(ofJobIn: request, call) : try await entry(ofUserIn: request, call)
        guard let entry, let size = FileSystem.status(entry.contentPath)?.size
        else { throw RPCFailure(.notFound, "node \(node) does not have this file of the job") }
        store.touch(entry)
        return (entry.contentPath, size.rawValue)
    }

    private func entry(ofJobIn request: WireFileFetchRequest, _ call: RPCCall) async throws -> FileStore.Entry? {
        // Most nodes that are asked lack the file, and need not ask the leader for the job.
        if await lacksRecord(of: request.job), !store.hasContent(ofAnyUser: request.sha256) {
            throw refusal(of: try call.request.callingNode())
        }
        let job = try await authorizedJob(request.job, call)
        let isNamed = job.specification.files.digests.contains(request.sha256)
        guard JobFiles.isDigest(request.sha256), await isPacked(request.sha256, for: job) || isNamed else { return nil }
        return store.entry(request.sha256, of: job.submitter)
    }

    /// Returns the requested job, or throws unless the calling node is a voter or needs the job's files.
    func authorizedJob(_ id: String, _ call: RPCCall) async throws -> JobRecord {
        let caller = try call.request.callingNode()
        if await lacksRecord(of: id) {
            guard let job = try await replica.job(JobID(rawValue: id)),
                await replica.isVoter(caller) || job.needsSecretsAndFiles(on: caller)
            else { throw refusal(of: caller) }
            return job
        }
        // The caller may have applied more of the Raft log than this node.
        let state = try await replica.wait(within: .seconds(2)) { state in
            guard let job = state.job(JobID(rawValue: id)) else { return false }
            return await replica.isVoter(caller) || job.needsSecretsAndFiles(on: caller)
        }
        if let job = state?.job(JobID(rawValue: id)) { return job }
        throw refusal(of: caller)
    }

    private func lacksRecord(of job: String) async -> Bool {
        let state = await replica.state
        return state.isWorkerView && state.job(JobID(rawValue: job)) == nil
    }

    private func refusal(of caller: NodeID) -> RPCFailure {
        RPCFailure(.forbidden, "node \(caller) neither runs this job nor votes, as far as node \(node) knows")
    }

    /// Runs `body`, and converts its errors to `RPCFailure`.
    func mappingErrors<Value>(_ body: () async throws -> Value) async throws -> Value {
        do { return try await body() } catch let error where !(error is RPCFailure || error is CancellationError) {
            throw RPCFailure(.conflict, (error as? ContainerError)?.reason ?? "node \(node): \(error)")
        }
    }

    // MARK: Fetching

    /// Fetches a file of a job from the nearest node that has it.
    func copy(
        _ digest: String,
        of job: JobRecord,
        _ progress: Progress,
        tries: TransferRetries? = nil
    ) async throws -> FileStore.Entry {
        try await fetch(digest, of: job, progress, tries: tries ?? retries) {
            let request = WireFileFetchRequest.with {
                $0.job = job.id.rawValue
                $0.sha256 = digest
            }
            let peers = await nearestPeers(for: job, askingFor: Self.neighbourLimit)
            // Ask nodes at this site first, since transfers from them are cheapest. Then ask the voters, which receive
            // every upload, and user-owned nodes, since a file uploaded to such a node exists only there at first.
            let queriedNodes =
                peers.filter { $0.isAtSameSite && !$0.isOwned }.prefix(Self.neighbourLimit).map(\.name)
                + peers.filter { $0.isVoter || $0.isOwned }.map(\.name)
            if let holder = await holders(
                among: queriedNodes,
                { _ = try await self.link.call(.fileFind, request, on: $0) }
            )
            .first {
                return holder
            }
            throw FileProblem(
                "no reachable node has the uploaded file; submit the job again from its machine",
                isTransient: !queriedNodes.isEmpty
            )
        }
    }

    /// Fetches a job's file unless this node has it; each retry resumes from the node that `holder` returns.
    func fetch(
        _ digest: String,
        of job: JobRecord,
        _ progress: Progress,
        tries: TransferRetries,
        holder: () async throws -> NodeID
    ) async throws -> FileStore.Entry {
        var request = WireFileFetchRequest()
        request.job = job.id.rawValue
        request.sha256 = digest
        return try await fetch(request, of: job.submitter, progress, tries: tries, holder: holder)
    }

    /// Fetches the requested file unless this node has it, resuming from `holder` after each failure.
    func fetch(
        _ file: WireFileFetchRequest,
        of owner: UserID,
        _ progress: Progress,
        tries: TransferRetries,
        holder: () async throws -> NodeID
    ) async throws -> FileStore.Entry {
        let entry = store.entry(file.sha256, of: owner)
        try await store.withLock(entry) {
            guard !entry.hasContent else { return }
            try await tries.run(bytesSoFar: { entry.partialSize }) {
                let holder = try await holder()
                let writer = try store.writer(to: entry)
                var request = file
                request.offsetBytes = UInt64(writer.size)
                do {
                    try await link.stream(.fileFetch, request, from: holder) {
                        try writer.append(Array($0.data))
                        progress.update(writer.size, of: Int64(clamping: $0.sizeBytes))
                    }
                } catch let failure as RPCFailure {
                    try Task.checkCancellation()
                    throw FileProblem("node \(holder) did not send it: \(failure.message)", isTransient: true)
                }
                do { try await store.commit(entry, of: owner, expecting: file.sha256) } catch let problem
                    as FileProblem
                {
                    throw FileProblem("it arrived damaged from node \(holder): \(problem)", isTransient: true)
                }
            }
        }
        return entry
    }

    /// The nodes that may be asked about a job, nearest first.
    ///
    /// A worker knows the voters and the job's nodes, and asks the leader for `count` others.
    func nearestPeers(for job: JobRecord, askingFor count: Int = 0) async -> [FilePeer] {
        let state = await replica.state
        var peers = FilePeer.all(for: job, of: node, in: state)
        if state.isWorkerView, count > 0 {
            let others = await replica.bestAnswer(FilePeersQuery(job: job.id, limit: count), for: node)
            peers += others.filter { state.node($0.name) == nil }
        }
        let group = await replica.status.membership
        for index in peers.indices where !peers[index].isOwned {
            let record = state.node(peers[index].name)
            peers[index].isVoter = record.map { group.isVoter(.init(rawValue: $0.member)) } ?? false
        }
        return peers.sorted { $0.rank < $1.rank }
    }

    /// Asks nodes concurrently, and returns those for which `ask` succeeds, in their original order.
    package func holders(
        among nodes: [NodeID],
        _ ask: @escaping @Sendable (NodeID) async throws -> Void
    ) async -> [NodeID] {
        let found = await withTaskGroup(of: NodeID?.self) { group in
            for other in Set(nodes) { group.addTask(name: "file.find") { (try? await ask(other)).map { other } } }
            return await group.reduce(into: Set<NodeID?>()) { $0.insert($1) }
        }
        return nodes.filter(found.contains)
    }
}
