package import ClusterState
import Containers
import ControlMessages
import Files
import FoundationEssentials
package import Functions
import HTTPClient
package import JobModel
package import Jobs
import LinuxSystem
import Methods
package import Peers
import Placement
package import Replication
package import Secrets
import Storage
package import SubsystemCore
import SwiftProtobuf
import Synchronization
import Transport
import TriggerMessages

/// Lists the folder, bucket or DICOM server that triggers a function, on a node that is allowed to run the function.
package final class TriggerLister: TriggerSource {
    /// How many nodes are tried when one cannot be reached.
    private static let attemptLimit = 3
    /// The number of objects per message, so that a message fits into an RPC frame even with 1 KiB names.
    private static let pageSize = 500
    /// How often a watch checks that its node is still the preferred node for listing the source.
    private static let watchPeriod = Duration.seconds(10)

    private let node: NodeID
    private let replica: Replica
    private let link: any PeerLink
    private let secrets: SecretManager
    private let local: LocalSources
    private let queues = QueueSessions()

    /// `nodeFiles` is nil when containers are simulated, and then every path is allowed.
    package init(node: NodeID, replica: Replica, link: any PeerLink, secrets: SecretManager, nodeFiles: NodeFiles?) {
        self.node = node
        self.replica = replica
        self.link = link
        self.secrets = secrets
        local = LocalSources(http: CurlClient(threadLimit: 16)) { path, context in
            if let nodeFiles {
                try nodeFiles.userFiles.openFolder(path, under: context)
            } else {
                try? PathDescriptor(path)
            }
        }
    }

    package func list(_ function: JobRecord, page: ([SourceObject]) -> Void) async throws -> ListingSummary {
        guard let query = ListingRequest(function) else { return ListingSummary() }
        var login: [UInt8] = []
        if let name = query.trigger.login { login = try await secrets.secret(name, of: query.owner) }
        var failure = ListingError("no active node meets the function's constraints, so its source cannot be listed")
        for lister in listers(of: function, in: await replica.state).prefix(Self.attemptLimit) {
            do {
                let listing = lister == node ? try await list(query, login) : try await list(query, login, on: lister)
                page(listing.objects)
                return listing.summary
            } catch let error as RPCFailure {
                failure = ListingError("node \(lister): \(error.message)")
                guard error.code == .unavailable else { break }
            }
        }
        throw failure
    }

    package func watch(_ function: JobRecord, onChange: @escaping @Sendable () -> Void) async {
        guard let query = ListingRequest(function), query.trigger.folder != nil,
            let lister = listers(of: function, in: await replica.state).first
        else { return }
        await withTaskGroup { group in
            group.addTask(name: "trigger.watch") { [self] in
                guard lister != node else { return await local.watch(query, hint: onChange) }
                guard var request = try? WireTriggerListRequest(query) else { return }
                request.watch = true
                try? await link.stream(.triggerList, request, from: lister) { _ in onChange() }
            }
            group.addTask(name: "trigger.watch.node") { [self] in
                while (try? await Ticker.wait(Self.watchPeriod)) != nil,
                    listers(of: function, in: await replica.state).first == lister
                {}
            }
            await group.next()
            group.cancelAll()
        }
    }

    package func connect(toQueueOf function: JobRecord) async throws -> any QueueConnection {
        guard let query = ListingRequest(function), let name = query.trigger.login else {
            throw ListingError("the trigger has no `login`")
        }
        var request = WireQueueExchangeRequest()
        request.order = Data(try StateCoding.encode(query))
        request.login = Data(try await secrets.secret(name, of: query.owner))
        var failure = ListingError("no active node meets the function's constraints, so its queue cannot be read")
        for reader in listers(of: function, in: await replica.state).prefix(Self.attemptLimit) {
            let send: QueueSession.Send = { [self] in
                reader == node ? try await exchange($0) : try await link.call(.queueExchange, $0, on: reader)
            }
            do {
                return QueueSession(node: reader, session: try await send(request).session, send: send)
            } catch let error as RPCFailure {
                failure = ListingError("node \(reader): \(error.message)")
                guard error.code == .unavailable || error.code == .exhausted else { break }
            }
        }
        throw failure
    }

    /// Opens a connection to a queue from this node, or uses an open one.
    private func exchange(_ request: WireQueueExchangeRequest) async throws -> WireQueueExchangeReply {
        do {
            guard request.session == 0 else { return try await queues.exchange(request) }
            guard let query = try? StateCoding.decode(ListingRequest.self, from: Array(request.order)),
                let location = query.trigger.queue
            else { throw RPCFailure(.invalid, "this agent cannot read the trigger; upgrade it") }
            let refusal = try await replica.connectionRefusal(for: query.isolatedOwner, on: node)
            let login = Array(request.login)
            let queue: any QueueConnection
            if location.isAMQP {
                queue = try await AMQPQueue(location, secret: login, refusing: refusal)
            } else {
                let http = CurlClient(timeLimit: .seconds(30), responseLimitBytes: SQSQueue.replyLimit, threadLimit: 1)
                queue = try SQSQueue(location, secret: login, through: http.withAddressCheck(refusal))
            }
            let session = try await queues.add(queue, of: query.function)
            return .with { $0.session = session }
        } catch {
            try Task.checkCancellation()
            throw error as? RPCFailure ?? RPCFailure(.conflict, "\(error)")
        }
    }

    /// The commit that a source names now, as seen from a node that may run `build`, and with that job's login.
    package func commit(of source: GitSource, for build: JobRecord) async throws -> String {
        let query = BranchRequest(
            branch: source.description,
            isolatedAccount: build.isolatedOwner?.account,
            owner: build.submitter
        )
        var login: [UInt8] = []
        if let name = build.specification.build?.login { login = try await secrets.secret(name, of: build.submitter) }
        var failure = RPCFailure(.conflict, "no active node meets the constraints, so the branch cannot be listed")
        for lister in listers(of: build, in: await replica.state).prefix(Self.attemptLimit) {
            do {
                if lister == node { return try await commit(of: query, login) }
                var request = WireTriggerListRequest()
                request.order = Data(try StateCoding.encode(query))
                request.login = Data(login)
                let received = ReceivedListing()
                try await link.stream(.triggerList, request, from: lister) { try received.add($0) }
                let commit = received.listing.withLock { $0.objects.first?.version }
                if let commit, GitSource.isCommit(commit) { return commit }
            } catch let error as RPCFailure {
                failure = RPCFailure(.conflict, "node \(lister): \(error.message)")
                guard error.code == .unavailable else { break }
            }
        }
        throw failure
    }

    private func commit(of query: BranchRequest, _ login: [UInt8]) async throws -> String {
        let refusal = try await replica.connectionRefusal(for: query.isolatedOwner, on: node)
        let git = GitClient(login: login.isEmpty ? nil : login, connectionRefusal: refusal)
        do { return try await git.commit(of: GitSource(text: query.branch)) } catch {
            try Task.checkCancellation()
            throw RPCFailure(.conflict, "\(error)")
        }
    }

    /// The nodes that may list the source, best first.
    ///
    /// Nodes that no user owns are preferred, then nodes that take jobs, then nodes that are not autoscaled, then this
    /// node.
    private func listers(of function: JobRecord, in state: ClusterState) -> [NodeID] {
        guard !state.isSingleNode else { return [node] }
        let specification = function.specification
        // A mirrored function runs as jobs of a batch system, so its folder must be listed on a login node.
        let needsLoginNode = specification.execution.needsLoginNode && specification.files.trigger?.folder != nil
        let allowed = state.nodes.filter { record in
            guard record.takesMirroredJobs || !needsLoginNode else { return false }
            return record.state == .active && record.admits(function)
                && specification.scheduling.queue.map(record.serves) != false
                && UnschedulableReason.violatedConstraint(
                    of: specification.constraints,
                    on: record.node,
                    site: record.site,
                    role: record.role,
                    labels: record.allLabels
                ) == nil
        }
        // If all eligible machines are off, list on this node, because autoscaling starts a machine only after a
        // listing has found work.
        if allowed.isEmpty, !needsLoginNode, !state.machines.classes.isEmpty { return [node] }
        func rank(_ record: NodeRecord) -> Int {
            (record.owner == nil ? 0 : 8) + (record.takesJobs ? 0 : 4) + (record.machineRank == nil ? 0 : 2)
                + (record.node == node ? 0 : 1)
        }
        return allowed.sorted { (rank($0), $0.node) < (rank($1), $1.node) }.map(\.node)
    }

    private func list(_ query: ListingRequest, _ login: [UInt8]) async throws -> SourceListing {
        let state = await replica.state
        let account = state.node(node)?.owner?.user == query.owner ? nil : query.account
        let context = account.map { state.access.securityContext(of: query.owner, boundTo: $0) }
        let refusal = try await replica.connectionRefusal(for: query.isolatedOwner, on: node)
        do { return try await local.list(query, login: login, under: context, refusing: refusal) } catch {
            try Task.checkCancellation()
            throw RPCFailure(.conflict, "\(error)")
        }
    }

    private func list(_ query: ListingRequest, _ login: [UInt8], on lister: NodeID) async throws -> SourceListing {
        var request = try WireTriggerListRequest(query)
        request.login = Data(login)
        let received = ReceivedListing()
        try await link.stream(.triggerList, request, from: lister) { try received.add($0) }
        return received.listing.withLock { $0 }
    }

    private func requireVoter(_ call: RPCCall) async throws {
        let caller = try call.request.callingNode()
        guard await replica.isVoter(caller) else {
            throw RPCFailure(
                .forbidden,
                "node \(caller) is not a voter, and only a leader lists the sources of triggers"
            )
        }
    }

    fileprivate func handleQueue(
        _ request: WireQueueExchangeRequest,
        _ call: RPCCall
    ) async throws -> WireQueueExchangeReply {
        try await requireVoter(call)
        return try await exchange(request)
    }

    fileprivate func handle(_ request: WireTriggerListRequest, _ replies: Replies<WireTriggerListReply>) async throws {
        try await requireVoter(replies.call)
        if let query = try? StateCoding.decode(BranchRequest.self, from: Array(request.order)) {
            var head = WireTriggerObject()
            head.name = "head"
            head.version = try await commit(of: query, Array(request.login))
            return try await replies.send(.with { $0.objects = [head] })
        }
        guard let query = try? StateCoding.decode(ListingRequest.self, from: Array(request.order)) else {
            throw RPCFailure(.invalid, "this agent cannot read the trigger; upgrade it")
        }
        if request.watch { return try await sendEvents(of: query, to: replies) }
        let listing = try await list(query, Array(request.login))
        for first in stride(from: 0, to: listing.objects.count, by: Self.pageSize) {
            let objects = listing.objects[first...].prefix(Self.pageSize).map(WireTriggerObject.init)
            try await replies.send(.with { $0.objects = objects })
        }
        var last = WireTriggerListReply()
        last.unfinished = UInt64(listing.summary.unfinishedCount)
        last.skipped = UInt64(listing.summary.skipped.unusableCount)
        last.skippedFiles = listing.summary.skipped.wire
        if let delay = listing.summary.settlesIn { last.settlesInSeconds = delay.inSeconds }
        try await replies.send(last)
    }

    private func sendEvents(of query: ListingRequest, to replies: Replies<WireTriggerListReply>) async throws {
        let (events, continuation) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        try await withThrowingDiscardingTaskGroup { group in
            group.addTask(name: "trigger.watch") { [local] in
                await local.watch(query) { continuation.yield() }
                continuation.finish()
            }
            for await _ in events { try await replies.send(WireTriggerListReply()) }
        }
    }
}

/// A listing that arrives from another node.
private final class ReceivedListing: Sendable {
    let listing = Mutex(SourceListing())

    func add(_ reply: WireTriggerListReply) throws {
        try listing.withLock { listing in
            guard listing.objects.count < SourceListing.entryLimit || reply.objects.isEmpty else {
                throw ListingError.tooManyEntries
            }
            // Names become paths on other nodes, so they are validated again here.
            listing.objects += reply.objects.filter { FunctionCall.Input.isValidName($0.name) }.map {
                var object = SourceObject(
                    name: $0.name,
                    version: $0.version,
                    size: .bytes(max(0, $0.sizeBytes)),
                    arrivalTime: Timestamp(rawValue: max(0, $0.arrivedUnixNanoseconds))
                )
                if $0.createdUnixNanoseconds > 0 {
                    object.creationTime = Timestamp(rawValue: $0.createdUnixNanoseconds)
                }
                return object
            }
            listing.summary.unfinishedCount = Int(UInt32(clamping: reply.unfinished))
            for group in reply.skippedFiles {
                let cause = SkippedFiles.Cause(rawValue: group.cause) ?? .special
                listing.summary.skipped.add(
                    count: Int(group.count),
                    named: group.names,
                    because: cause
                )
            }
            let isTimed = reply.hasSettlesInSeconds && (0...1e9).contains(reply.settlesInSeconds)
            listing.summary.settlesIn = isTimed ? .seconds(reply.settlesInSeconds) : nil
        }
    }
}

extension ListingRequest {
    fileprivate init?(_ function: JobRecord) {
        guard let trigger = function.specification.files.trigger else { return nil }
        self.init(function: function.id, owner: function.submitter, account: function.account, trigger: trigger)
        isolatedAccount = function.isolatedOwner?.account
    }
}

extension WireTriggerListRequest {
    fileprivate init(_ query: ListingRequest) throws {
        self.init()
        self.order = Data(try StateCoding.encode(query))
    }
}

extension WireTriggerObject {
    fileprivate init(_ object: SourceObject) {
        self.init()
        name = object.name
        version = object.version
        sizeBytes = object.size.rawValue
        arrivedUnixNanoseconds = object.arrivalTime.rawValue
        createdUnixNanoseconds = object.creationTime?.rawValue ?? 0
    }
}

extension Method<WireTriggerListRequest, WireTriggerListReply> {
    /// Asks a node to list or watch the source of a trigger.
    static let triggerList = Self(
        .triggerList,
        routing: .local,
        permission: .node,
        on: .votersOnly,
        streaming: .serverStream,
        isLongRunning: { $0.watch }
    )
}

extension Subsystem {
    /// Lists the sources of triggers for the leader.
    package static func triggers(_ lister: TriggerLister) -> Subsystem {
        Subsystem(
            "triggers",
            routes: [Route(streaming: .triggerList, lister.handle), Route(.queueExchange, lister.handleQueue)]
        )
    }
}
