package import JobModel
package import StateCore

/// The commands that raise the memory limit of a job with `resources.maxMemory`.
package enum MemoryCommand: SubsystemCommand {
    /// A node reports that a container uses more than its memory limit and is frozen.
    case reportMemoryShortage(job: JobID, incarnation: Incarnation, used: ByteCount, time: Timestamp)
    /// The leader decides how a job with a reported shortage gets more memory.
    case growMemory(MemoryGrowth)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case reportMemoryShortage, growMemory
    }

    package var requiredVersion: Int { 11 }

    package var time: Timestamp? {
        switch self {
        case .reportMemoryShortage(_, _, _, let time): time
        case .growMemory(let growth): growth.time
        }
    }
}

/// The leader's decision about a job that needs more memory.
package struct MemoryGrowth: Sendable, Codable, Equatable {
    /// How the job gets its new limit.
    package enum Method: String, Sendable, Codable, CaseIterable {
        /// It keeps running, on its node or after a migration to `destination`.
        case live
        /// It stops with a checkpoint, and waits in the queue.
        case checkpoint
        /// It is killed, and queued again.
        case restart
        /// It can never get enough, and is killed for lack of memory.
        case deny
    }

    package var job: JobID
    package var incarnation: Incarnation
    package var method: Method
    /// The new limit, which `deny` ignores.
    package var limit: ByteCount
    package var destination: NodeID?
    /// A message that says why the limit cannot simply be raised on the job's current node.
    package var reason: String
    package var time: Timestamp

    package init(
        of record: JobRecord,
        _ method: Method,
        to limit: ByteCount,
        on destination: NodeID? = nil,
        because reason: String = "",
        time: Timestamp
    ) {
        job = record.id
        incarnation = record.incarnation
        self.method = method
        self.limit = limit
        self.destination = destination
        self.reason = reason
        self.time = time
    }
}

extension JobTable {
    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: MemoryCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        switch command {
        case .reportMemoryShortage(let job, let incarnation, let used, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.reportMemoryShortage(incarnation, used: used)
            }
        case .growMemory(let growth):
            try change(growth.job, at: growth.time, in: cluster) { (change) throws(Refusal) in
                try change.growMemory(growth)
            }
        }
    }
}
