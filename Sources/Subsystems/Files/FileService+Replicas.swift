import ClusterState
import ControlMessages
import JobModel
import LinuxSystem
import Methods
import Peers
import Replication
import SwiftProtobuf
import Transport

// An upload is acknowledged only when a quorum of the voters has it, like a Raft log entry.
extension FileService {
    private static let replicationAttemptLimit = 3

    /// Copies a local upload to the other voters, and returns once a quorum has it.
    ///
    /// A voter that is demoted meanwhile may no longer fetch the file, so a failure is retried with the new voters.
    func replicate(_ digest: String, of owner: UserID) async throws {
        var voters = await otherVoters()
        for _ in 1..<Self.replicationAttemptLimit {
            do { return try await replicate(digest, of: owner, to: voters) } catch {
                let previous = voters.map(\.node)
                voters = await otherVoters()
                // If this node was demoted, its copy does not count, and the client must upload to the new leader.
                guard voters.map(\.node) != previous, await replica.isVoter(node) else { throw error }
            }
        }
        try await replicate(digest, of: owner, to: voters)
    }

    private func replicate(_ digest: String, of owner: UserID, to voters: [NodeRecord]) async throws {
        var request = WireFileFetchRequest(digest, of: owner)
        request.replicate = true
        request.isLimited = store[shareOf: owner] != nil
        // Allow a minute, plus the transfer time at 100 kB/s.
        let size = store.entry(digest, of: owner).contentSize
        let timeout = Duration.seconds(60 + size / 100_000)
        try await withThrowingTaskGroup(of: Void.self) { [request] group in
            for voter in voters {
                group.addTask(name: "file.replicate") {
                    _ = try await self.link.call(.fileFind, request, on: voter.node, timeout: timeout)
                }
            }
            // Once a quorum has the file, cancel the other copies. They resume when a job needs the file.
            defer { group.cancelAll() }
            var neededCopies = (voters.count + 1) / 2
            var reason = ""
            while neededCopies > 0, let result = await group.nextResult() {
                switch result {
                case .success: neededCopies -= 1
                case .failure(let error): reason = (error as? RPCFailure)?.message ?? "\(error)"
                }
            }
            guard neededCopies == 0 else {
                throw RPCFailure(.unavailable, "too few voters could store a copy: \(reason)")
            }
        }
    }

    /// Copies an upload from the leader, at the leader's request.
    func fetchReplica(_ request: WireFileFetchRequest, _ call: RPCCall) async throws {
        let owner = try await entry(ofUserIn: request, call).owner
        await limitStorage(of: owner, isLimited: request.isLimited)
        try await mappingErrors {
            try store.requireSpace(for: 0, of: owner)
            try await fetch(request.sha256, of: owner, from: call.request.callingNode())
        }
    }

    /// Fetches an upload that an earlier leader has acknowledged, if another voter has it.
    func recover(_ digest: String, of owner: UserID) async {
        guard !store.entry(digest, of: owner).hasContent else { return }
        let request = WireFileFetchRequest(digest, of: owner)
        let voters = await otherVoters().filter { $0.state == .active }
        let found = await holders(among: voters.map(\.node)) {
            _ = try await self.link.call(.fileFind, request, on: $0)
        }
        // If the fetch fails, the user is asked to upload the file again.
        if let holder = found.first {
            await bestEffort("recover an upload") { try await fetch(digest, of: owner, from: holder) }
        }
    }

    /// Finds an upload by user and digest, which only a voter may request.
    func entry(ofUserIn request: WireFileFetchRequest, _ call: RPCCall) async throws -> FileStore.Entry {
        let caller = try call.request.callingNode()
        guard await replica.isVoter(caller) else {
            throw RPCFailure(.forbidden, "node \(caller) does not vote, so it gets only the files of its jobs")
        }
        guard JobFiles.isDigest(request.sha256), FunctionCall.Input.isValidName(request.user),
            !request.user.utf8.contains(UInt8(ascii: "/"))
        else { throw RPCFailure(.invalid, "an upload is named by its user and its SHA-256") }
        return store.entry(request.sha256, of: UserID(rawValue: request.user))
    }

    private func fetch(_ digest: String, of owner: UserID, from holder: NodeID) async throws {
        let request = WireFileFetchRequest(digest, of: owner)
        _ = try await fetch(request, of: owner, Progress(), tries: TransferRetries(delays: [.seconds(1)])) { holder }
    }

    /// The other voters; empty unless this node votes, since a user-owned node keeps its uploads to itself.
    private func otherVoters() async -> [NodeRecord] {
        let state = await replica.state
        let voters = await replica.voters(among: Array(state.members))
        return voters.contains(node) ? voters.filter { $0 != node }.compactMap(state.node) : []
    }
}

extension WireFileFetchRequest {
    fileprivate init(_ digest: String, of owner: UserID) {
        self.init()
        sha256 = digest
        user = owner.rawValue
    }
}
