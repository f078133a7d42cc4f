import AgentMessages
package import ClusterState
package import ControlMessages
package import JobModel
import LinuxSystem
import Methods
import Peers
package import Replication
import Storage
import SwiftProtobuf
import TLS
import Transport

/// Finds and reads the copies of logs whose node does not have them or does not answer.
package struct OutputCopyReader: Sendable {
    /// A node's copy of what a job has logged on another node.
    package struct LogCopy: Sendable {
        let origin: NodeID
        let holder: NodeID
        /// The last incarnation whose log it has.
        package let incarnation: UInt32
    }

    private let context: OutputCopyContext

    package init(_ context: OutputCopyContext) { self.context = context }

    /// Whether this node should have a log of the job, but had another disk when the job ran.
    package func hasLostLogs(of job: JobRecord) -> Bool {
        guard let started = job.firstStarted, started < context.copies.logsSince,
            job.state.isFinal || job.node != context.node
        else { return false }
        // The log of a container that has just ended is still in the container's folder.
        let state = context.copies.stateFolder
        let containers = (try? FileSystem.list(state + "/containers")) ?? []
        return !containers.contains { $0.hasPrefix(job.id.rawValue) }
            && (try? LogFiles(folder: state + "/logs").entries(of: job.id))?.isEmpty == true
    }

    /// The most complete copy of a job's logs on a node; nil if no node that answers has one.
    package func findLogs(of job: JobRecord, from origin: NodeID) async -> LogCopy? {
        let request = WireOutputFindRequest.with {
            $0.origin = origin.rawValue
            $0.job = job.id.rawValue
        }
        let sites = job.specification.allowedSites
        let holders = await context.replica.outputHolders(of: origin, within: sites, for: context.node)
        let found = try? await holders.concurrentMap { [context] holder -> LogCopy? in
            let reply =
                holder == context.node
                ? try? await find(request) : try? await context.link.call(.outputFind, request, on: holder)
            return reply?.incarnations.max().map { LogCopy(origin: origin, holder: holder, incarnation: $0) }
        }
        return found?.compactMap(\.self).max { $0.incarnation < $1.incarnation }
    }

    /// Emits the lines of a copy that a request selects.
    package func read(
        _ copy: LogCopy,
        of job: JobID,
        _ selection: WireJobLogsRequest,
        _ emit: @escaping @Sendable (WireJobLogsReply) async throws -> Void
    ) async throws {
        let request = WireCopiedLogsRequest.with {
            $0.origin = copy.origin.rawValue
            $0.job = job.rawValue
            $0.tailLines = selection.tailLines
            $0.noStdout = selection.noStdout
            $0.noStderr = selection.noStderr
            $0.container = selection.container
        }
        guard copy.holder != context.node else { return try await readHere(request, emit) }
        try await context.link.stream(.copiedLogs, request, from: copy.holder, receive: emit)
    }

    // MARK: On the holder

    func find(_ request: WireOutputFindRequest, _ call: RPCCall) async throws -> WireOutputFindReply {
        _ = try call.callingMember()
        return try await find(request)
    }

    private func find(_ request: WireOutputFindRequest) async throws -> WireOutputFindReply {
        try await tryOnThread {
            let own = KeptOutputs(stateFolder: context.copies.stateFolder)
            var reply = WireOutputFindReply()
            reply.keptIds = try request.keptIds.prefix(1000).filter { try FileSystem.exists(own.folder(of: $0)) }
            reply.incarnations = try stores(with: request.job, from: request.origin).map(\.incarnation)
            return reply
        }
    }

    /// The stores with logs of a job, oldest first; a node that has had several disks has several.
    private func stores(with job: String, from origin: String) throws -> [(store: OutputStore, incarnation: UInt32)] {
        guard FolderTransfer.isSafeName(job) else { return [] }
        return try context.copies.all.filter { $0.origin.node.rawValue == origin }.compactMap { store in
            try store.logs.files.entries(of: JobID(rawValue: job)).last.map { (store, $0.incarnation.rawValue) }
        }.sorted { $0.incarnation < $1.incarnation }
    }

    /// Serves those who may ask the origin for its logs: a voter, and the job's own node.
    func sendLogs(_ request: WireCopiedLogsRequest, _ replies: Replies<WireJobLogsReply>) async throws {
        let replica = context.replica
        let caller = try replies.call.callingMember()
        let isVoter = await replica.isVoter(caller)
        guard let job = try await replica.job(JobID(rawValue: request.job)), isVoter || job.isReportable(by: caller)
        else { throw RPCFailure(.forbidden, "node \(caller) does not hold this job, and is not a voter") }
        if let sites = job.specification.allowedSites,
            await !replica.bestAnswer(NodeSiteQuery(name: caller, sites: sites), for: context.node)
        {
            throw RPCFailure(.forbidden, "the job's logs may not leave \(sites.siteNames)")
        }
        try await readHere(request) { try await replies.send($0) }
    }

    private func readHere(
        _ request: WireCopiedLogsRequest,
        _ emit: @escaping @Sendable (WireJobLogsReply) async throws -> Void
    ) async throws {
        guard request.container.isEmpty || FolderTransfer.isSafeName(request.container) else {
            throw RPCFailure(.invalid, "this is not the name of a container")
        }
        var query = LogQuery(job: JobID(rawValue: request.job))
        query.tailLineCount = request.tailLines == 0 ? nil : Int(min(request.tailLines, LogQuery.tailLimit))
        query.container = request.container.isEmpty ? nil : request.container
        query.includesOutput = !request.noStdout
        query.includesErrors = !request.noStderr
        let found = try await tryOnThread { try stores(with: request.job, from: request.origin) }
        guard !found.isEmpty else { throw RPCFailure(.notFound, "node \(context.node) has no copy of this log") }
        var last: UInt32?
        for (store, incarnation) in found where incarnation != last {
            last = incarnation
            try await store.logs.read(query, present: { [] }, isOver: { true }) { lines in
                try await emit(.with { $0.lines = lines })
            }
        }
    }
}

extension Replica {
    /// The nodes that may have copies of a node's output, the likeliest first.
    package nonisolated func outputHolders(
        of origin: NodeID,
        within sites: [SiteID]?,
        for node: NodeID
    ) async -> [NodeID] {
        await bestAnswer(OutputHoldersQuery(origin: origin, sites: sites), for: node)
    }
}

extension Reason.Code {
    /// No node has the output of a job any more.
    package static let outputLost = Self(rawValue: "outputLost")
}
