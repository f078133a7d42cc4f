package import JobModel
package import ClusterState
import Placement
import Replication

// Giving jobs their room on this node, and saying why there is none.
extension NodeController {
    /// Begins a queued job when the node has room for it, and says why it waits when not.
    ///
    /// What has been said already is not said again: each pass comes by here, and the end of each operation begins one.
    func beginIfRoom(_ record: JobRecord, _ state: ClusterState) {
        guard mayBegin, !record.isOnHold, speaks(of: record, state) else { return }
        let moment = now()
        if let notBefore = record.notBefore, moment < notBefore { return }
        if let obstacle = obstacle(toBeginning: record, state) {
            return tell(record, waitsFor: obstacle)
        }
        claim(record.id, record.specification, memoryLimit: record.memoryLimit)
        operate(.report, on: record.id) { [self] in
            let outcomes = await report([beginning(record.id, record.specification, at: moment)])
            guard outcomes.contains(where: { $0.refusal != nil }) else { return }
            // Somebody was faster, and this node's state will soon say so.
            await releaseRoom(of: record.id)
            try? await Task.sleep(for: settings.writeRetry.first)
        }
    }

    /// Puts into a job's story why it waits, unless that is known.
    func tell(_ record: JobRecord, waitsFor reason: String) {
        guard !Placement.isSameReason(record.message, reason) else { return }
        operate(.report, on: record.id) { [self] in
            await report([.job(.waiting(job: record.id, reason: reason, time: now()))])
        }
    }

    /// Why a queued job does not begin now; nil when it does.
    func obstacle(toBeginning record: JobRecord, _ state: ClusterState) -> String? {
        if state.nodes.isEmpty, let obstacle = constraintObstacle(record.specification, state) { return obstacle }
        if let obstacle = roomObstacle(record.specification, memoryLimit: record.memoryLimit) { return obstacle }
        // Who has which address is known where the job begins; asked here for the words.
        guard state.nodes.isEmpty || record.assignedNode == node else { return nil }
        return state.addressObstacle(to: record, on: settings.network ?? state.network.offer(of: node)).map {
            "Waits for an address: \($0)."
        }
    }

    /// What begins a job on this node.
    package nonisolated func beginning(_ job: JobID, _ specification: JobSpecification, at time: Timestamp) -> Command {
        .job(.begin(job: job, node: node, time: time, network: specification.network == nil ? nil : settings.network))
    }

    /// Promises a job what it asks for, or says why that cannot be.
    ///
    /// The promise is made before anything is written, so that two jobs that come at once do not get the same room.
    package func claimRoom(for job: JobID, _ specification: JobSpecification, memoryLimit: ByteCount?) -> String? {
        if let obstacle = roomObstacle(specification, memoryLimit: memoryLimit) { return obstacle }
        claim(job, specification, memoryLimit: memoryLimit)
        return nil
    }

    /// Takes a promise back that was made for a job that was not accepted.
    package func releaseRoom(of job: JobID) { claims[job] = nil }

    @discardableResult
    func claim(_ job: JobID, _ specification: JobSpecification, memoryLimit: ByteCount?) -> Claim {
        let claim = Claim(
            memory: memoryLimit ?? .zero,
            devices: Array(freeDevices(for: specification).prefix(specification.resources.gpus)),
            disk: specification.container.disk
        )
        claims[job] = claim
        return claim
    }

    /// Why a job cannot begin now; nil when it can.
    package func roomObstacle(_ specification: JobSpecification, memoryLimit: ByteCount?) -> String? {
        guard settings.startsContainers else {
            return "Waits: this node starts no containers (limits.schedulesJobs), and there is no other."
        }
        if let problem = settings.diskProblem() { return "Waits for room on the disk. \(problem)" }
        guard claims.count < settings.containerLimit else {
            let others = claims.count == 1 ? "1 job has a container" : "\(claims.count) jobs have containers"
            return "Waits: \(others) here, and `limits.containers` allows no more."
        }
        let promised = claims.values.reduce(ByteCount.zero) { $0 + $1.memory }
        let wanted = memoryLimit ?? .zero
        guard promised + wanted <= settings.memory else {
            return
                "Waits for memory: it asks for \(wanted), and \(promised) of \(settings.memory) are promised to other jobs."
        }
        if let wanted = specification.container.disk, let total = settings.disk {
            let promised = claims.values.reduce(ByteCount.zero) { $0 + ($1.disk ?? .zero) }
            guard promised + wanted <= total else {
                return "Waits for disk: it asks for \(wanted), and \(promised) of \(total) are promised to other jobs."
            }
        }
        let free = freeDevices(for: specification).count
        guard specification.resources.gpus <= free else {
            return
                "Waits for GPUs: it asks for \(specification.resources.gpus), and \(free) of \(settings.devices.count) are free."
        }
        return nil
    }

    /// Why a job can never run on this node; nil when it can.
    package func impossibility(_ specification: JobSpecification) async -> String? {
        if let memory = specification.resources.memory, memory > settings.memory {
            return "it asks for \(memory) of memory, and the node has \(settings.memory) for jobs; ask for less"
        }
        if let wanted = specification.requiredCPUs, wanted > settings.capacity {
            return "it requires \(wanted) vCPUs, and the node has \(settings.capacity) for jobs; ask for fewer"
        }
        if let wanted = specification.container.disk, let total = settings.disk, wanted > total {
            return "it asks for \(wanted) of disk, and the node has \(total) for jobs (`limits.disk`); ask for less"
        }
        if specification.resources.gpus > settings.devices.count {
            let wanted = specification.resources.gpus
            return "it asks for \(wanted) GPU\(wanted == 1 ? "" : "s"), and the node has \(settings.devices.count); "
                + "`godwit node show` lists them"
        }
        if let network = specification.network {
            let routed = await newestState.network.offer(of: node)
            guard let offered = settings.network ?? routed else {
                return
                    "it asks for an address of its own, and the node has no bridge for that; run `godwit network enable`, "
                    + "or set network.bridge and network.subnet"
            }
            if let wanted = network.text, !network.fits(offered) {
                return
                    "it asks for the address \(wanted), and the node's bridge is in \(offered.subnet); name one of that"
            }
        }
        return nil
    }
}
