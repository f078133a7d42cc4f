package import JobModel
package import StateCore

/// Says which nodes have the files of a checkpoint, and which are to get them.
package enum CopyCommand: SubsystemCommand {
    /// Says which nodes are to fetch the files of a generation, instead of those that were to before.
    case placeCopies(job: JobID, generation: CheckpointGeneration, nodes: [NodeID], time: Timestamp)
    /// A node has the files of a generation, complete and durable.
    case copyHeld(job: JobID, generation: CheckpointGeneration, node: NodeID, time: Timestamp)
    /// A node that was to fetch the files cannot take them.
    case copyDeclined(job: JobID, generation: CheckpointGeneration, node: NodeID, reason: String, time: Timestamp)
    /// The files on one node are not what was written.
    case copyDamaged(job: JobID, generation: CheckpointGeneration, node: NodeID, reason: String, time: Timestamp)
    /// The files on one node are deleted, or are not counted any more.
    case copyGone(job: JobID, generation: CheckpointGeneration, node: NodeID, time: Timestamp)

    /// The names in the stored form.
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
    /// Carries a command out, or refuses it and changes nothing.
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
