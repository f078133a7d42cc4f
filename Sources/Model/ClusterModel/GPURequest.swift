/// A job's GPU request, with the bin-packing rule that queueing, placement and the replicated state all use.
package struct GPURequest: Sendable, Hashable {
    /// A fraction of a GPU is counted in millionths of a device, so that sums are exact integers.
    package static let unitsPerDevice: Int64 = 1_000_000
    /// The job limit per device: the number of clients that every version of NVIDIA's Multi-Process Service accepts.
    package static let jobsPerDevice = 48

    /// The number of devices.
    package var count: Int
    package var kind: GPUKind
    /// The GPU memory that the job needs on a shared device, or nil if it needs whole devices.
    package var share: ByteCount?
    /// Whether the driver must be able to checkpoint.
    package var needsCheckpoints = false
    /// The GPU models on which the job's checkpoint can be restored, or nil if it has no saved GPU state.
    package var checkpointModels: [String]?

    package init(count: Int, kind: GPUKind = GPUKind(), share: ByteCount? = nil) {
        self.count = count
        self.kind = kind
        self.share = share
    }

    /// Whether a device meets the request, regardless of its health and load.
    package func isSatisfiedBy(_ device: GPUDevice) -> Bool {
        // A CUDA process can use only one MIG slice.
        guard count == 1 || device.parent == nil, device.memory >= share ?? .zero else { return false }
        if needsCheckpoints, !device.canCheckpoint { return false }
        if checkpointModels?.contains(device.kind.model ?? "") == false { return false }
        return kind.model == nil ? device.memory >= kind.memory ?? .zero : kind.isMet(by: device.kind)
    }

    /// The request's size in millionths of a device with the given memory.
    ///
    /// It is rounded down, so that the shares on a full device add up to at most one device.
    package func units(of memory: ByteCount) -> Int64 {
        guard let share, share < memory else { return Int64(count) * Self.unitsPerDevice }
        return max(1, Int64(Double(share.rawValue) * Double(Self.unitsPerDevice) / Double(memory.rawValue)))
    }

    /// The devices that have capacity for the request, best first.
    ///
    /// Prefers devices in use, then those with the least free memory, so that whole and large devices stay free.
    package func candidates(among devices: [GPUDevice], load: (GPUDevice) -> GPULoad) -> [GPUDevice] {
        var found: [(device: GPUDevice, rank: (Int, ByteCount, Int))] = []
        for device in devices where device.fault == nil {
            let load = load(device)
            let free = load.freeMemory(of: device)
            guard share.map({ $0 <= free }) ?? (load.jobCount == 0), isSatisfiedBy(device) else { continue }
            found.append((device, (load.jobCount == 0 ? 1 : 0, free, device.index)))
        }
        return found.sorted { $0.rank < $1.rank }.map(\.device)
    }
}

/// The load that other jobs put on a device, including whether any of them belongs to another account.
package struct GPULoad: Sendable {
    /// How many jobs use the device.
    package private(set) var jobCount = 0
    /// Whether any of those jobs belongs to a different account than the job being placed.
    private var hasOtherAccount = false
    private var isAllocatedWhole = false
    private var memory = ByteCount.zero

    package init() {}

    /// Adds a job to the load; a nil `share` means that the job uses the whole device.
    package mutating func add(share: ByteCount?, isOtherAccount: Bool) {
        jobCount += 1
        memory = memory + (share ?? .zero)
        isAllocatedWhole = isAllocatedWhole || share == nil
        hasOtherAccount = hasOtherAccount || isOtherAccount
    }

    /// The GPU memory that is still available to the job being placed.
    package func freeMemory(of device: GPUDevice) -> ByteCount {
        if isAllocatedWhole || jobCount >= GPURequest.jobsPerDevice { return .zero }
        return hasOtherAccount && !device.sharesAcrossAccounts ? .zero : max(.zero, device.memory - memory)
    }
}

/// One job's allocation on one device.
package struct GPUClaim: Sendable, Equatable {
    /// The device's ID, or nil until the node has reported it.
    ///
    /// Until then, the claim counts against every device.
    package var device: String?
    /// The allocated GPU memory, or nil for the whole device.
    package var share: ByteCount?
    package var account: AccountID

    package init(device: String?, share: ByteCount?, account: AccountID) {
        self.device = device
        self.share = share
        self.account = account
    }
}

extension [GPUClaim] {
    /// The total load of these claims on a device, for placing a job of the given account.
    package func load(on device: GPUDevice, for account: AccountID) -> GPULoad {
        var load = GPULoad()
        for claim in self where claim.device == nil || claim.device == device.id {
            load.add(share: claim.share, isOtherAccount: claim.account != account)
        }
        return load
    }
}
