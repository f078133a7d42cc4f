package import JobModel
package import StateCore

/// The tie between a job that uses a remote GPU (the client) and the job that holds the device (the server).
///
/// Each record has what its node needs to know of the other, because a worker's view has only its own jobs. A server
/// has one container and one client, and the client's next placement creates a new server.
package struct RemoteGPULink: Sendable, Codable, Equatable {
    /// Why a client is being stopped.
    struct Failure: Sendable, Codable, Equatable {
        var message: String
        /// Whether the cause lay outside the server, so that the client uses no retry.
        var isLoss: Bool
    }

    /// Whether this is the server's end.
    package let isServer: Bool
    package let peer: JobID
    /// The other job's address; for a server, the only one that may connect to it.
    package internal(set) var peerAddress: IPv4Address?
    /// Whether the server listens.
    package internal(set) var isReady = false
    /// Whether the server is being stopped because its client no longer uses it.
    var isReleased = false
    var failure: Failure?

    init(isServer: Bool, peer: JobID) {
        self.isServer = isServer
        self.peer = peer
    }
}

extension JobRecord {
    /// Whether the job holds a GPU for a job on another node.
    package var isGPUServer: Bool { resources.remoteGPU?.isServer == true }

    /// Refuses the operation if this job is the server of a remote GPU.
    package func requireNotGPUServer(_ action: String) throws(Refusal) {
        guard isGPUServer else { return }
        let name = specification.name
        let client = name.prefix { $0 != "@" }
        throw Refusal(.conflict, "'\(name)' is a GPU server, and cannot be \(action) alone. Name its job, '\(client)'.")
    }
}

extension JobTable {
    /// Reconciles a server and its client after a change of either; idempotent.
    mutating func reconcileServer(
        _ id: JobID,
        at time: Timestamp,
        in cluster: JobContext,
        into acceptance: inout Acceptance
    ) {
        guard let record = records[id], let link = record.resources.remoteGPU else { return }
        var server = JobChange(record, at: time, in: cluster)
        if let peer = records[link.peer], peer.resources.remoteGPU?.peer == id, peer.isPlaced {
            var client = JobChange(peer, at: time, in: cluster)
            if record.isPlaced, record.state != .stopping {
                server.follow(peer)
                client.record.resources.remoteGPU?.peerAddress = record.address?.address
                client.record.resources.remoteGPU?.isReady = link.isReady
            } else {
                client.stop(without: record)
                server.releaseServer()
            }
            store(client, into: &acceptance)
        } else {
            server.releaseServer()
        }
        store(server, into: &acceptance)
    }
}

// MARK: The server

extension JobChange {
    mutating func gpuServerReady(_ incarnation: Incarnation) throws(Refusal) {
        try require(incarnation)
        guard record.isGPUServer, record.state.mayHaveContainer else {
            throw Refusal(.stale, "Job \(record.id) is not a GPU server that runs.")
        }
        record.resources.remoteGPU?.isReady = true
    }

    fileprivate mutating func follow(_ client: JobRecord) {
        record.resources.remoteGPU?.peerAddress = client.address?.address
        record.specification.scheduling.timeLimit = RemoteGPUProfile.serverTimeLimit(for: client.specification)
        // Freezing the server earlier would keep the client from starting.
        let mayFreeze = client.incarnationStarted != nil
        record.blockers.pause = mayFreeze ? client.blockers.pause : nil
        record.blockers.lock = mayFreeze ? client.blockers.lock : nil
    }

    /// Ends the server, and closes its firewall at once, since another job may get the client's address.
    fileprivate mutating func releaseServer() {
        guard !record.state.isFinal, record.resources.remoteGPU?.isReleased == false else { return }
        record.resources.remoteGPU?.isReleased = true
        record.resources.remoteGPU?.peerAddress = nil
        guard record.state.mayHaveContainer else { return finish(.gpuServerReleased) }
        guard record.state != .stopping else { return }
        record.request = .move(grace: .zero, requested: time, by: record.submitter)
        enter(.stopping, "Is being stopped, because its job no longer uses it.")
    }

    /// Ends the server with its container, since a new container would lack the client's data.
    mutating func gpuServerEnded(_ exit: ContainerExit, cause: String?) {
        record.progress.ledger.finishContainer()
        record.lastExit = exit
        if case .cancel(_, _, let user) = record.request { return finish(.cancelled(by: user)) }
        var message = cause ?? ExitDiagnosis(exit, of: record).message
        switch exit {
        // The client may have crashed on these, and reported that first.
        case .outOfGPUMemory: break
        case .signalled(_, true):
            let profile = record.specification.resources.gpuOptions.remoteProfile?.name ?? ""
            message =
                "It ran out of memory (OOM). An administrator can raise `resources.memory` in profile '\(profile)'."
        case _ where record.resources.remoteGPU?.isReleased == true: return finish(.gpuServerReleased)
        default: break
        }
        finish(.reported(.failed, message))
    }
}

// MARK: The client

extension JobChange {
    /// Lets a node report its fault before a job that lost its server there is placed again.
    private static let replacementDelay = Duration.seconds(1)

    /// Stops a client whose server is gone or going, because its program may otherwise wait for ever.
    fileprivate mutating func stop(without server: JobRecord) {
        guard record.state != .stopping else { return }
        if server.state == .cancelled || server.request?.isCancel == true {
            var user = record.submitter
            if case .cancel(_, _, let requester) = server.request { user = requester }
            try? requestCancel(grace: nil, by: user)
            return
        }
        let place = (server.node ?? server.assignedNode).map { " on node \($0)" } ?? ""
        let failure = RemoteGPULink.Failure(
            message: "Its GPU server '\(server.specification.name)'\(place) has ended: \(server.message)",
            isLoss: server.lastExit.map(ExitDiagnosis.isLoss) ?? true
        )
        let reason = Reason(.gpuServerEnded, node: server.node, job: server.id)
        guard record.state.mayHaveContainer else {
            trigger = reason
            guard failure.isLoss else { return retry(failure.exit, ran: nil, because: failure.message) }
            return requeue(.reported(.queued, failure.message), notBefore: time + Self.replacementDelay)
        }
        record.resources.remoteGPU?.failure = failure
        let grace = min(record.specification.stopGrace, ContainerSetup.defaultGracePeriod)
        record.request = .move(grace: grace, requested: time, by: record.submitter)
        enter(.stopping, .reported(.warned, "\(failure.message) The job is being stopped.", reason: reason))
    }

    /// Clears and returns the end of the server for which the job was stopped, which replaces the job's own exit.
    mutating func takeServerFailure(_ exit: ContainerExit) -> (exit: ContainerExit, cause: String)? {
        guard let failure = record.resources.remoteGPU?.failure else { return nil }
        record.resources.remoteGPU?.failure = nil
        guard case .move(_, let requested, _) = record.request else { return nil }
        record.request = nil
        // The job completed before its server ended, and only its report came later.
        if exit.isSuccess, time < requested { return nil }
        trigger = Reason(.gpuServerEnded, job: record.resources.remoteGPU?.peer)
        return (failure.exit, failure.message)
    }
}

extension RemoteGPULink.Failure {
    /// The client's exit; the server's own would be taken for the client's exit code or lack of memory.
    fileprivate var exit: ContainerExit {
        isLoss ? .lost : .signalled(number: SignalName.terminate, isOutOfMemory: false)
    }
}

extension JobEvent {
    fileprivate static var gpuServerReleased: Self {
        .reported(.completed, "Stopped, because its job no longer uses it.")
    }
}

extension Reason.Code {
    /// The server of the job's remote GPU has ended.
    static let gpuServerEnded = Self(rawValue: "gpuServerEnded")
}
