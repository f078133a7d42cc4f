package import JobModel
package import StateCore

/// The commands that replicate a checkpoint to other nodes.
package enum CopyCommand: SubsystemCommand {
    /// Replaces the list of nodes that are asked to fetch a copy.
    case placeCopies(job: JobID, generation: CheckpointGeneration, nodes: [NodeID], time: Timestamp)
    /// A node has a durable copy.
    case copyHeld(job: JobID, generation: CheckpointGeneration, node: NodeID, time: Timestamp)
    /// A node cannot store the copy that it was asked to fetch.
    case copyDeclined(job: JobID, generation: CheckpointGeneration, node: NodeID, reason: String, time: Timestamp)
    /// A node's copy is corrupt.
    case copyDamaged(job: JobID, generation: CheckpointGeneration, node: NodeID, reason: String, time: Timestamp)
    /// A node's copy is removed from the job's list of copies, whether or not its files have been deleted yet.
    case copyGone(job: JobID, generation: CheckpointGeneration, node: NodeID, time: Timestamp)

    /// The commands' names in the replicated log, which must never change.
    package enum CodingKeys: String, CodingKey, CaseIterable {
        case placeCopies, copyHeld, copyDeclined, copyDamaged, copyGone
    }

    package var requiredVersion: Int {
        switch self {
        case .placeCopies, .copyHeld, .copyDeclined, .copyDamaged, .copyGone: 4
        }
    }

    package var time: Timestamp? {
        switch self {
        case .placeCopies(_, _, _, let time), .copyHeld(_, _, _, let time), .copyDeclined(_, _, _, _, let time),
            .copyDamaged(_, _, _, _, let time), .copyGone(_, _, _, let time):
            time
        }
    }
}

extension JobTable {
    /// Applies a command, or refuses it and changes nothing.
    package mutating func apply(_ command: CopyCommand, in cluster: JobContext) throws(Refusal) -> Acceptance {
        switch command {
        case .placeCopies(let job, let generation, let nodes, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.placeCopies(of: generation, on: nodes)
            }
        case .copyHeld(let job, let generation, let node, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.copyHeld(of: generation, by: node)
            }
        case .copyDeclined(let job, let generation, let node, let reason, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.copyDeclined(of: generation, by: node, reason: reason)
            }
        case .copyDamaged(let job, let generation, let node, let reason, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.copyDamaged(of: generation, on: node, reason: reason)
            }
        case .copyGone(let job, let generation, let node, let time):
            try change(job, at: time, in: cluster) { (change) throws(Refusal) in
                try change.copyGone(of: generation, from: node)
            }
        }
    }
}
