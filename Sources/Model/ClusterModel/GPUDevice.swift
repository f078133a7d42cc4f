/// A GPU, or a Multi-Instance GPU (MIG) slice of one, as its node reports it.
package struct GPUDevice: Sendable, Codable, Hashable {
    /// The mechanism that limits a job to its share of the GPU's memory.
    package enum Enforcement: String, Sendable, Codable {
        /// The driver's limit per cgroup.
        case driver
        case mps
        /// The agent measures each process, and stops a job that exceeds its share.
        case watch
        case hardware
        case unenforced
    }

    /// The UUID, or another identifier that is stable across reboots.
    package var id: String
    /// The device's index on its node.
    package var index: Int
    /// The model and memory; the memory shares of the jobs on this device must together fit into that memory.
    package var kind: GPUKind
    /// For a MIG slice, the ID of its card.
    package var parent: String?
    /// Nil while it is healthy.
    package var fault: GPUFault?
    package var enforcement = Enforcement.unenforced
    /// Whether its driver can save and restore the state of a process.
    package var canCheckpoint = false
    /// Whether jobs of different accounts may use it at the same time.
    package var sharesAcrossAccounts = false

    package init(id: String, index: Int, kind: GPUKind) {
        self.id = id
        self.index = index
        self.kind = kind
    }

    /// Zero when it is not known.
    package var memory: ByteCount { kind.memory ?? .zero }

    /// Whether the device's strings and numbers are within the limits for storing them in the cluster state.
    package var isValid: Bool {
        let texts: [String?] = [id, parent, kind.model, fault?.error, fault?.remedy]
        return !id.isEmpty && index >= 0 && memory >= .zero && memory <= .bytes(1 << 50)
            && texts.allSatisfy { ($0 ?? "").utf8.count <= 512 }
    }

    /// The devices on a machine that is only planned or simulated.
    package static func planned(_ count: Int, of kind: GPUKind) -> [GPUDevice] {
        (0..<count).map { index in
            var device = GPUDevice(id: "gpu\(index)", index: index, kind: kind)
            device.canCheckpoint = true
            return device
        }
    }
}

/// A fault that makes a GPU unschedulable.
package struct GPUFault: Sendable, Codable, Hashable {
    /// A phrase such as `XID 79`.
    package var error: String
    /// What an administrator should do.
    package var remedy: String
    /// True if jobs that already run on the GPU may keep running.
    @OmitEmpty package var keepsJobs = false

    package init(error: String, remedy: String) {
        self.error = error
        self.remedy = remedy
    }
}
