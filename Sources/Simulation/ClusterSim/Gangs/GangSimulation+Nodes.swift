import JobModel
import ClusterState
import QoS

/// A node of a ``GangSimulation``.
struct GangNode {
    /// The running containers, each with its gang's attempt number if it is a member of a gang (a multi-node job).
    ///
    /// The invariant checks treat this as the truth about what runs.
    var containers: [JobID: Incarnation?] = [:]
    /// The CPU model, which holds the busy-waiting members and the jobs with deadlines.
    var cpus = ReplayedNode(vcpus: GangSimulation.vcpus)
    /// The node's agent does nothing until this time.
    var hangsUntil = Timestamp.epoch
}

// Models the agents, and checks the invariants whenever a container starts.
extension GangSimulation {
    /// Registers a node: the first three in one site, and the other two in another.
    mutating func join(_ number: Int) {
        let name = NodeID(rawValue: "n\(number)")
        guard let subnet = IPv4Prefix("10.0.0.0/16"), let range = IPv4Range("10.0.\(number).1-10.0.\(number).99") else {
            return
        }
        let registration = NodeRegistration(
            node: name,
            member: UInt64(number),
            site: SiteID(rawValue: number <= 3 ? "north" : "south"),
            address: "\(name):7420",
            vcpus: VCPUCount(Self.vcpus),
            memory: .gibibytes(8),
            network: NodeNetwork(subnet: subnet, range: range),
            time: now
        )
        apply(.node(.registerNode(registration)))
        nodes[name] = GangNode()
    }

    /// Runs the agents until they have nothing left to do.
    ///
    /// With faults, each job advances by at most one step.
    mutating func reconcileNodes() {
        var hasActed = true
        while hasActed, report.violations.isEmpty {
            hasActed = false
            for (name, node) in nodes.sorted(by: { $0.key < $1.key }) where node.hangsUntil <= now {
                for job in state.jobsLeft(on: name) where job.state != .running {
                    guard profile != .faults || randomInt(0...3) > 0, let current = state.job(job.id) else { continue }
                    if step(current, on: name), profile != .faults { hasActed = true }
                }
            }
        }
    }

    private mutating func step(_ job: JobRecord, on name: NodeID) -> Bool {
        switch job.state {
        case .queued where job.assignedNode == name:
            apply(.job(.begin(job: job.id, node: name, time: now, network: state.node(name)?.network)))
        case .starting where job.member?.isReady == false:
            apply(.gang(.memberReady(job: job.id, incarnation: job.incarnation, listener: nil, time: now)))
        case .starting, .restoring:
            guard job.member?.isReleased != false || injectedBug == .ignoresBarrier else { return false }
            start(job, on: name)
        case .checkpointing where job.checkpoint(job.checkpoints.lastGeneration) == nil: checkpoint(job, on: name)
        case .stopping:
            end(
                job,
                on: name,
                nodes[name]?.containers[job.id] == nil ? .lost : .signalled(number: 15, isOutOfMemory: false)
            )
        default: return false
        }
        return true
    }

    private mutating func start(_ job: JobRecord, on name: NodeID) {
        let all = [job] + (nodes[name]?.containers.keys.compactMap(state.job) ?? [])
        let reservedVCPUs = all.filter { $0.deadline == nil }.reduce(0) { $0 + $1.demand.vcpus }
        check(reservedVCPUs <= Self.vcpus, "overcommitted: \(name) with \(job.id)")
        check(all.count == 1 || !all.contains(where: \.specification.isExclusive), "shared: \(name) with \(job.id)")
        if let gang = state.gang(of: job) { checkStart(of: gang) }
        apply(.job(.started(job: job.id, incarnation: job.incarnation, time: now)))
        nodes[name]?.containers[job.id] = .some(job.member?.attempt)
        guard job.role == .member || job.deadline != nil, let view = state.job(job.id)?.view else { return }
        let work = SimulatedJob.Segment.compute(cpuSeconds: lengths[job.id] ?? 1e9, width: job.demand.vcpus)
        nodes[name]?.cpus.add(SimulatedJob(declared: view, segments: [work]))
    }

    private mutating func checkStart(of gang: JobRecord) {
        let startedMembers = state.members(of: gang.id).filter {
            $0.state.mayHaveContainer || $0.member?.end?.isSuccess == true
        }
        check(
            startedMembers.count == gang.specification.memberCount,
            "in part: \(gang.id) starts with \(startedMembers.count) members"
        )
        check(
            startedMembers.allSatisfy { $0.member?.isReady == true },
            "in part: not all members of \(gang.id) are ready"
        )
        let attempts = nodes.values.flatMap { node in gang.memberIDs.compactMap { node.containers[$0] } }
        check(attempts.allSatisfy { $0 == gang.incarnation }, "mixed: \(gang.id) has members of two attempts")
        let memberNodes = Set(startedMembers.compactMap(\.node))
        let sites = Set(memberNodes.compactMap { state.node($0)?.site })
        check(sites.count == 1 || gang.specification.gang?.spansSites == true, "split: \(gang.id) is in two sites")
        check(
            memberNodes.count == startedMembers.count || profile == .faults,
            "doubled: members of \(gang.id) share a node"
        )
    }

    private mutating func checkpoint(_ job: JobRecord, on name: NodeID) {
        let entry = CatalogEntry(
            generation: job.checkpoints.lastGeneration,
            taken: now,
            node: name,
            incarnation: job.incarnation,
            frozen: .zero,
            total: .zero,
            raw: .mebibytes(1),
            stored: .mebibytes(1),
            consumed: job.progress.ledger.total,
            completedIterations: 0,
            seal: ImageEncryptionInfo(key: 1, digest: String(repeating: "0", count: 64))
        )
        apply(.checkpoint(.checkpointRecorded(job: job.id, entry: entry, time: now)))
    }

    mutating func end(_ job: JobRecord, on name: NodeID, _ exit: ContainerExit) {
        nodes[name]?.containers.removeValue(forKey: job.id)
        _ = nodes[name]?.cpus.remove(job.id)
        apply(.job(.exited(job: job.id, incarnation: job.incarnation, exit: exit, consumed: nil, time: now)))
    }

    /// Simulates the second before ``now``, and ends the programs that are done.
    mutating func runNodes() {
        let now = now
        for name in nodes.keys.sorted() {
            nodes[name]?.cpus.updateAllocations(now: now - .seconds(1))
            nodes[name]?.cpus.advance(1)
            for job in state.jobsLeft(on: name) where job.state == .running {
                var isDone = job.runTime(at: now).inSeconds >= lengths[job.parent ?? job.id] ?? 0
                if job.deadline != nil,
                    let resident = nodes[name]?.cpus.hostedJobs.first(where: { $0.job.declared.id == job.id })
                {
                    let reading = LedgerReading(
                        job: job.id,
                        incarnation: job.incarnation,
                        consumed: .seconds(resident.consumed)
                    )
                    apply(.job(.ledger(readings: [reading], time: now)))
                    isDone = resident.ended != nil
                }
                let hasCommand = job.specification.gang?.launch != .mpi || job.index == 0
                if isDone, hasCommand { end(job, on: name, .exited(code: 0)) }
            }
        }
    }
}

extension JobRecord {
    /// The job as the QoS controller sees it.
    var view: JobView {
        var view = JobView(id: id, specification: specification, submitted: submitted)
        view.started = firstStarted
        view.consumed = progress.ledger.total
        view.pinnedAllocation = fixedAllocation
        return view
    }
}
