import Containers
import JobModel
import ClusterState
import ControlMessages
import FoundationEssentials
import Jobs
import LinuxSystem
import Logging
import Methods
import Peers
import Replication
import Secrets
import SwiftProtobuf
import Synchronization
import TLS
import Transport

// Kept output is job output that stays on a node because it could not be stored at its destination, and kept files are
// what a job has left in its container. Users send their requests to the leader, which authorizes them and instructs
// the nodes.
extension FileService {
    /// The maximum number of entries and bytes in one reply.
    private static let listLimit = (count: 1000, bytes: 512 << 10)
    /// The most nodes that are asked at once; in a larger cluster, only those that are likely to keep output are asked.
    private static let fanOutLimit = 128

    // MARK: Requests from users

    func listKeptOutput(_ request: WireKeptOutputRequest, _ call: RPCCall) async throws -> WireKeptOutputReply {
        var reply = try await listAll(request, call).separatingFiles
        reply.checkpoints = await keptCheckpoints(request, call).map(\.description)
        return reply
    }

    /// Lists kept output and files together.
    private func listAll(_ request: WireKeptOutputRequest, _ call: RPCCall) async throws -> WireKeptOutputReply {
        let viewer = await replica.visibility
        let resolvedID =
            JobNumber(request.job) == nil ? nil : try? await replica.resolve(forOutput: request.job).id.rawValue
        let order = WireKeptOutputOrder.with {
            let isOwnOnly = request.all || call.peer.right != .admin && viewer.sharedAccounts.isEmpty
            $0.withFiles = true
            $0.id = resolvedID ?? request.job
            $0.user = isOwnOnly ? call.peer.commonName : ""
        }
        let state = await replica.state
        let user = UserID(rawValue: call.peer.commonName)
        let others = state.nodes.filter { other in
            guard other.node != node else { return false }
            // Skip nodes owned by unrelated users, which must not see the request or be able to forge output.
            guard let owner = other.owner, owner.user != user, call.peer.right != .admin else { return true }
            return owner.account.flatMap(state.shares.account)?.hasMember(user) == true
        }
        var mergedReply = try await perform(order, on: node)
        let asksAll = others.count <= Self.fanOutLimit
        let jobNode = asksAll || request.job.isEmpty ? nil : try? await replica.resolve(request.job).node
        // The label is set a few seconds after the output is kept, so unlabelled nodes are asked too.
        let askedNodes = others.filter { other in
            other.labels.contains(NodeRecord.keptOutputLabel)
                || other.state == .active && (asksAll || other.node == jobNode)
        }
        let answers = try await askedNodes.concurrentMap(limit: Self.fanOutLimit) {
            try? await self.perform(order, on: $0.node)
        }
        var replies = answers.compactMap(\.self)
        var absentNodes = others.filter { $0.state == .lost && !$0.labels.contains(NodeRecord.keptOutputLabel) }
        for (other, answer) in zip(askedNodes, answers) where answer == nil {
            absentNodes.append(other)
            guard other.state != .left, other.labels.contains(NodeRecord.keptOutputLabel) else { continue }
            mergedReply.warnings.append("Node \(other.node) keeps output and does not answer; see `godwit node list`.")
        }
        // A copy cannot be stored or removed while its original may come back.
        if call.method == .keptList || call.method == .keptFetch {
            let listed = Set((replies + [mergedReply]).flatMap(\.outputs).map(\.id))
            replies.append(try await listCopies(of: absentNodes, order, except: listed))
        }
        for reply in replies {
            mergedReply.outputs += reply.outputs
            mergedReply.warnings += reply.warnings
            if reply.isPartial { mergedReply.isPartial = true }
        }
        // A node's view may lag, and lacks the output that it has taken over from another.
        let removed = state.trash.removedFolders
        mergedReply.outputs.removeAll { removed.contains($0.id, on: NodeID(rawValue: $0.node)) }
        if !viewer.sharedAccounts.isEmpty {
            var visibleOutputs: [WireKeptOutput] = []
            for kept in mergedReply.outputs {
                let job = try await replica.job(JobID(rawValue: kept.job))
                if kept.user == call.peer.commonName || job.map(viewer.includes) == true { visibleOutputs.append(kept) }
            }
            mergedReply.outputs = visibleOutputs
        }
        if mergedReply.outputs.isEmpty, !request.job.isEmpty, let loss = await lossWarning(ofJob: request.job) {
            mergedReply.warnings.append(loss)
        }
        return Self.bounded(mergedReply)
    }

    func fetchKeptOutput(_ request: WireKeptOutputRequest, _ replies: Replies<WireKeptOutputPiece>) async throws {
        guard request.path.utf8.count < 4096 else { throw RPCFailure(.invalid, "a path has less than 4,096 bytes") }
        var sent: Set<String> = []
        let outputs = try await findOutputs(by: request, replies.call).outputs
        for kept in outputs { try await requireResidency(of: kept, for: replies.call) }
        // Skip duplicates, since two nodes have the output while it is being moved.
        for kept in outputs where sent.insert(kept.id).inserted {
            let order = WireKeptOutputOrder.with {
                $0.id = kept.id
                $0.path = kept.isFiles ? request.path : ""
            }
            guard kept.node != node.rawValue else {
                try await mappingErrors { try await nodeFiles?.keptOutputs(with: order.id).send(order, replies.send) }
                continue
            }
            try await link.stream(.keptRead, order, from: NodeID(rawValue: kept.node)) { try await replies.send($0) }
        }
    }

    func discardKeptOutput(_ request: WireKeptOutputRequest, _ call: RPCCall) async throws -> WireKeptOutputReply {
        var jobs = request.all || !request.job.isEmpty ? await keptCheckpoints(request, call).map(\.job) : []
        // As for output, an administrator's own job comes first.
        if case let own = jobs.filter({ $0.submitter.rawValue == call.peer.commonName }), !own.isEmpty { jobs = own }
        for job in jobs where !request.all {
            try requireExact(request.job, for: WireKeptOutput(checkpointOf: job), call)
        }
        guard request.all || Set(jobs.map(\.specification.name)).count == jobs.count else {
            throw RPCFailure(.conflict, "several jobs of this name keep checkpoints; name one by its ID")
        }
        let hasTrash = await replica.state.hasNewestFormat
        func remove(_ outputs: [WireKeptOutput]) async throws {
            // One name must not remove the files of one job and the checkpoint of another.
            jobs.removeAll { job in
                !request.all
                    && outputs.contains {
                        $0.user != job.submitter.rawValue
                            || $0.name == job.specification.name && $0.job != job.id.rawValue
                    }
            }
            let checkpoints: [WireKeptOutput] = jobs.map(WireKeptOutput.init(checkpointOf:))
            try await mappingErrors { [jobs] in
                guard hasTrash else { return try await discardCheckpoints(of: jobs, for: call) }
                try await moveToTrash(outputs, checkpoints: checkpoints, by: UserID(rawValue: call.peer.commonName))
            }
        }
        var reply = WireKeptOutputReply()
        do {
            reply = try await change(request, call, verb: "discard", first: remove) { kept in
                if !hasTrash { try await discardOnHolder(kept) }
                return kept.isFiles ? "discarded its kept files" : "discarded its kept output"
            }
        } catch let failure as RPCFailure where failure.code == .notFound && !jobs.isEmpty { try await remove([]) }
        reply = reply.separatingFiles
        reply.checkpoints = jobs.map(WireKeptOutput.init(checkpointOf:))
        if jobs.count == Self.keptCheckpointLimit { reply.isPartial = true }
        return reply
    }

    private func discardOnHolder(_ kept: WireKeptOutput) async throws {
        var order = WireKeptOutputOrder()
        order.step = .discard
        order.id = kept.id
        _ = try await perform(order, on: NodeID(rawValue: kept.node))
    }

    func retryKeptOutput(_ request: WireKeptOutputRequest, _ call: RPCCall) async throws -> WireKeptOutputReply {
        // Allow only S3, because a folder chosen now would bypass the path checks made at submission.
        guard request.to.isEmpty || S3Location(text: request.to) != nil else {
            throw RPCFailure(.invalid, "write --to s3://BUCKET/PREFIX; for a folder use `godwit output fetch`")
        }
        return try await change(request, call, verb: "store") { kept in
            try await store(&kept, as: request)
            try await discardOnHolder(kept)
            return "stored its kept output in \(kept.destination)"
        }
    }

    /// Retries storing kept output.
    ///
    /// Destination, owner and permissions come from the job's record, never from the node that has the output.
    private func store(_ kept: inout WireKeptOutput, as request: WireKeptOutputRequest) async throws {
        guard let job = try await replica.job(JobID(rawValue: kept.job)), job.submitter.rawValue == kept.user,
            let nodeFiles
        else { throw RPCFailure(.notFound, "the record of its job was deleted; use `godwit output fetch`") }
        // An earlier attempt gets its own subfolder, so that it does not overwrite the output of a later attempt.
        let isLast = job.incarnation.rawValue == kept.incarnation
        let names = job.outputSubfolders + (isLast ? [] : ["attempt-\(kept.incarnation)"])
        let output = job.specification.files.output
        guard let destination = S3Location(text: request.to).map(JobOutput.Destination.storage) ?? output?.destination
        else { throw RPCFailure(.invalid, "`stageOut` is not repeated; give --to, or use `godwit output fetch`") }
        let holder = NodeID(rawValue: kept.node)
        let id = kept.id
        switch destination {
        case .folder(let path):
            let order = try WireKeptOutputOrder.with {
                $0.step = .deliver
                $0.id = id
                $0.user = kept.user
                $0.folder = path
                $0.subfolders = names
                $0.account = try job.account.map(JSONEncoder().encode) ?? Data()
            }
            let beside = try await perform(order, on: holder).outputs.first?.destination
            kept.destination = "\(destination.appending(beside ?? names.joined(separator: "/"))) of node \(holder)"
        case .dataset:
            throw RPCFailure(.invalid, "only a running job adds a version; restart it, or use `godwit output fetch`")
        case .storage(let bucket):
            guard let name = request.login.isEmpty ? output?.login : request.login else {
                throw RPCFailure(.invalid, "name the secret with the storage's key in --login")
            }
            if let sites = job.specification.allowedSites,
                await replica.state.node(node)?.isInAllowedSites(sites) != true
            {
                throw RPCFailure(
                    .forbidden,
                    "it would pass through the leader, which is outside \(sites.siteNames); use `godwit output fetch` there"
                )
            }
            let place = bucket.appending(names.joined(separator: "/"))
            let storage = try await ObjectStorage(secret: secrets.secret(name, of: job.submitter), named: name)
            try await storage.probe(place, through: http(storingFor: job), retries)
            // A worker gets secrets only for running jobs, so the leader fetches the output and uploads it.
            if holder != node {
                try await nodeFiles.keptOutputs.transfer(
                    kept,
                    from: holder,
                    through: link,
                    requireSpace: spaceCheck(for: job.id)
                )
            }
            kept.node = node.rawValue
            let run = ResultRun(ofKept: kept, subfolders: names)
            let placement = try await store(
                nodeFiles.keptOutputs.folder(of: id),
                as: run,
                at: bucket,
                in: storage,
                for: job
            )
            let links = placement.skippedLinks
            guard links.isEmpty else {
                throw RPCFailure(
                    .conflict,
                    "its files are stored in \(place), but storage cannot hold links such as \(links[0].prefix(200)); "
                        + "get them with `godwit output fetch \(id)`, or run `godwit output remove \(id)`"
                )
            }
            kept.destination = (placement.beside.map(bucket.appending) ?? place).description
        }
        kept.reason = ""
    }

    /// Finds the kept output that a request names, and throws if there is none.
    private func findOutputs(by request: WireKeptOutputRequest, _ call: RPCCall) async throws -> WireKeptOutputReply {
        guard request.all ? call.method == .keptDiscard : !request.job.isEmpty else {
            throw RPCFailure(.invalid, "name a job; `godwit output list` shows them")
        }
        var found = try await listAll(request, call)
        let files = found.outputs.first(where: \.isFiles)
        // Files have no destination, and are fetched only by their ID or by a path.
        if call.method != .keptDiscard {
            let wantsFiles = call.method == .keptFetch && (!request.path.isEmpty || files?.id == request.job)
            found.outputs.removeAll { $0.isFiles != wantsFiles }
        } else if !request.all {
            // Among jobs of one name, the one with kept output is meant.
            let jobs = Dictionary(grouping: found.outputs.filter { !$0.isFiles }, by: \.name)
            found.outputs.removeAll { kept in jobs[kept.name]?.contains { $0.job == kept.job } == false }
        }
        // Prefer the caller's own job. Only administrators may do more than fetch another user's output.
        let ownOutputs = found.outputs.filter { $0.user == call.peer.commonName }
        if await replica.visibility.isPrivate,
            !ownOutputs.isEmpty || call.method != .keptFetch && call.peer.right != .admin
        {
            found.outputs = ownOutputs
        }
        for kept in found.outputs where call.method != .keptFetch && !request.all {
            try requireExact(request.job, for: kept, call)
        }
        for kept in found.outputs where call.method != .keptDiscard {
            try await replica.requireDatasetAccess(toOutputOf: JobID(rawValue: kept.job), for: call.request, at: now())
        }
        if found.outputs.isEmpty { found.isPartial = false }
        guard found.outputs.isEmpty, !request.all else { return found }
        if let job = try? await replica.resolve(request.job) { try call.request.requireOwner(of: job) }
        throw RPCFailure(
            .notFound,
            "no output of '\(request.job.prefix(200))' is kept; "
                + (files.map { "get its files with `godwit job fetch \($0.job) --path PATH`" }
                    ?? "see `godwit output list`")
                + found.warnings.prefix(1).map { ". \($0)" }.joined()
        )
    }

    /// Refuses to change what another user's job has left, unless it is named by an ID or a number.
    private func requireExact(_ reference: String, for kept: WireKeptOutput, _ call: RPCCall) throws {
        guard kept.user != call.peer.commonName, kept.name == reference || kept.name.hasPrefix(reference + "[") else {
            return
        }
        throw RPCFailure(.conflict, "job '\(kept.name)' belongs to \(kept.user); name it by its ID, \(kept.job)")
    }

    /// Applies `body` to each kept output that a request names, and writes what it did into the job's history.
    ///
    /// `first` gets all of them, once the request is audited.
    private func change(
        _ request: WireKeptOutputRequest,
        _ call: RPCCall,
        verb: String,
        first: ([WireKeptOutput]) async throws -> Void = { _ in },
        _ body: (inout WireKeptOutput) async throws -> String
    ) async throws -> WireKeptOutputReply {
        var reply = try await findOutputs(by: request, call)
        for (name, outputs) in Dictionary(grouping: reply.outputs, by: \.name)
        where !request.all && Set(outputs.map(\.job)).count > 1 {
            throw RPCFailure(
                .conflict,
                "several jobs called '\(name)' have kept output; name one by its ID, which `godwit output list` shows"
            )
        }
        let ids = Set(reply.outputs.map(\.id))
        let user = call.peer.commonName
        try busyOutputs.withLock { busy in
            guard busy.isDisjoint(with: ids) else {
                throw RPCFailure(.conflict, "another command is storing or discarding this output; wait until it ends")
            }
            busy.formUnion(ids)
        }
        defer { busyOutputs.withLock { $0.subtract(ids) } }
        // The operation itself does not change the replicated state, so it needs its own audit entry.
        if let operation = AuditedOperation.currentRequest, let first = reply.outputs.first {
            let subject = AuditSubject.job(
                id: JobID(rawValue: first.job),
                name: first.name,
                node: NodeID(rawValue: first.node)
            )
            let jobs = request.all ? "all of their jobs" : "'\(request.job.prefix(200))'"
            let what = "Asked to \(verb) the kept output of \(jobs)."
            let command = Command.attributed(.handedOn(act: operation, subject: subject, what: what))
            if let refusal = try await replica.propose(command).refusal { throw refusal }
        }
        try await first(reply.outputs)
        for index in reply.outputs.indices {
            var kept = reply.outputs[index]
            do {
                let action = try await mappingErrors { try await body(&kept) }
                logger.info("output.kept.removed", metadata: ["output": "\(kept.id)", "by": "\(user)"])
                await recordEvent(JobID(rawValue: kept.job), .keptOutputHandled(by: UserID(rawValue: user), action))
            } catch let failure as RPCFailure {
                let before = index > 0 ? " (\(index) before it are done)" : ""
                throw RPCFailure(
                    failure.code,
                    "the output of '\(kept.name)' is still kept\(before): \(failure.message)"
                )
            }
            reply.outputs[index] = kept
        }
        return reply
    }

    private static func bounded(_ reply: WireKeptOutputReply) -> WireKeptOutputReply {
        var result = reply
        var remainingBytes = listLimit.bytes
        result.outputs = reply.outputs.sorted { $0.rank < $1.rank }
            .prefix(listLimit.count).prefix {
                remainingBytes -= ((try? $0.serializedBytes()) ?? [UInt8]()).count
                return remainingBytes > 0
            }
        if result.outputs.count < reply.outputs.count {
            result.isPartial = true
            result.warnings.append("There is too much kept output for one command; these are the oldest.")
        }
        result.warnings = Array(Set(result.warnings).sorted().prefix(100))
        return result
    }

    // MARK: Requests from the leader

    func handleOrder(_ order: WireKeptOutputOrder, _ call: RPCCall) async throws -> WireKeptOutputReply {
        try await requireVoter(call)
        return try await mappingErrors { try await performLocally(order) }
    }

    func readKeptOutput(_ order: WireKeptOutputOrder, _ replies: Replies<WireKeptOutputPiece>) async throws {
        try await requireVoter(replies.call)
        if nodeFiles != nil { try await requireResidency(of: description(ofKept: order.id), for: replies.call) }
        try await mappingErrors { try await nodeFiles?.keptOutputs(with: order.id).send(order, replies.send) }
    }

    private func requireVoter(_ call: RPCCall) async throws {
        let caller = try call.request.callingNode()
        guard await replica.isVoter(caller) else {
            throw RPCFailure(.forbidden, "node \(caller) does not vote, and only a leader handles kept output")
        }
    }

    func perform(_ order: WireKeptOutputOrder, on holder: NodeID) async throws -> WireKeptOutputReply {
        var reply =
            holder == node ? try await performLocally(order) : try await link.call(.keptOrder, order, on: holder)
        for index in reply.outputs.indices { reply.outputs[index].node = holder.rawValue }
        return reply
    }

    /// Describes kept output for other nodes, using the job's record if the description could not be saved.
    private func description(ofKept id: String) async throws -> WireKeptOutput {
        try await completing(requireNodeFiles().keptOutputs(with: id).description(of: id))
    }

    private func completing(_ description: WireKeptOutput) async throws -> WireKeptOutput {
        var kept = description
        if kept.user.isEmpty, let job = try await replica.job(JobID(rawValue: kept.job)) {
            kept.name = job.specification.name
            kept.user = job.submitter.rawValue
            kept.sites = job.specification.allowedSites?.map(\.rawValue) ?? []
        }
        if !kept.sites.isEmpty { kept.reason = withoutPaths(kept.reason) }
        return kept
    }

    private func performLocally(_ order: WireKeptOutputOrder) async throws -> WireKeptOutputReply {
        var reply = WireKeptOutputReply()
        guard let nodeFiles else { return reply }
        switch order.step {
        case .list where order.copiesOf == [node.rawValue]:
            // A node has no copies of its own output, and is asked for them only to learn of a loss.
            if let loss = await lossWarning(ofJob: order.id) { reply.warnings.append(loss) }
        case .list:
            let copies = order.copiesOf.flatMap { nodeFiles.copiedOutputs.kept(of: NodeID(rawValue: $0)) }
            let stored: [WireKeptOutput] = try await tryOnThread {
                try (order.copiesOf.isEmpty ? [nodeFiles.keptOutputs] : copies).flatMap { all in
                    let ids = all.ids + (order.withResults ? all.resultIDs : []) + (order.withFiles ? all.filesIDs : [])
                    // A failed array leaves thousands of descriptions, which a request for one ID need not read.
                    return try (ids.contains(order.id) ? [order.id] : ids).map(all.description)
                }
            }
            // Only a transfer asks for results too, and it takes along what is in the trash.
            let removed = await replica.state.trash.removedFolders
            for description in stored where order.withResults || !removed.contains(description.id, on: node) {
                let kept = try await completing(description)
                if order.user.isEmpty || order.user == kept.user, kept.isNamed(order.id) { reply.outputs.append(kept) }
            }
        case .deliver:
            let account = order.account.isEmpty ? nil : try JSONDecoder().decode(UnixUser.self, from: order.account)
            let access = await replica.state.access
            let isOwn = await replica.state.node(node)?.owner?.user.rawValue == order.user
            let securityContext = (isOwn ? nil : account).map {
                access.securityContext(of: UserID(rawValue: order.user), boundTo: $0)
            }
            let kept = try await description(ofKept: order.id)
            do {
                let placement = try await nodeFiles.userFiles.store(
                    nodeFiles.keptOutputs.folder(of: order.id),
                    as: ResultRun(ofKept: kept, subfolders: order.subfolders),
                    in: order.folder,
                    under: securityContext
                )
                if let beside = placement.beside { reply.outputs = [.with { $0.destination = beside }] }
            } catch let error where !kept.sites.isEmpty { throw RPCFailure(.conflict, withoutPaths("\(error)")) }
        case .discard:
            try await nodeFiles.keptOutputs.discard(order.id)
            isReviewDue.withLock { $0 = true }
        case .UNRECOGNIZED: throw RPCFailure(.unimplemented, "node \(node) does not know this step; upgrade it")
        }
        return Self.bounded(reply)
    }
}

extension WireKeptOutputReply {
    /// The reply as users get it, with the kept files in a list of their own.
    fileprivate var separatingFiles: Self {
        var reply = self
        reply.files = outputs.filter(\.isFiles)
        reply.outputs.removeAll(where: \.isFiles)
        return reply
    }
}

extension WireKeptOutput {
    /// Output comes first, so that many kept files cannot push it out of a list.
    fileprivate var rank: (Int, Double, String) { (isFiles ? 1 : 0, keptUnixSeconds, id) }

    /// Whether `reference` is the output's ID, or the name or ID of its job or of that job's array or schedule.
    func isNamed(_ reference: String) -> Bool {
        ["", id, job, name, JobID(rawValue: job).parentAndIndex?.0.rawValue].contains(reference)
            || name.hasPrefix(reference + "[")
    }
}
