import JobModel
import ClusterState
import ControlMessages
import SwiftProtobuf
import Transport

// MARK: Requests

/// Checks a number from a request; returns nil for a negative number, which means "remove the limit".
private func validatedLimit(_ number: Double, atMost maximum: Double) throws -> Double? {
    guard number <= maximum else { throw RPCFailure(.invalid, "\(number) is too large; use a smaller number") }
    return number < 0 ? nil : number
}

private func edited<Name: Identifier>(_ names: [Name], adding: [String], removing: [String] = []) throws -> [Name] {
    let known = Set(names.map(\.rawValue))
    if let unknownName = removing.first(where: { !known.contains($0) }) {
        throw RPCFailure(.notFound, "'\(unknownName.prefix(70))' is not on the list, so it cannot be removed")
    }
    return known.subtracting(removing).union(adding).sorted().map { Name(rawValue: $0) }
}

extension Duration {
    init?(limit seconds: Double) throws {
        guard let seconds = try validatedLimit(seconds, atMost: 1e9) else { return nil }
        self = .milliseconds(Int64((seconds * 1000).rounded()))
    }
}

extension SiteAgreement {
    fileprivate init(_ wire: WireSiteAgreement) throws {
        self.init(site: SiteID(rawValue: wire.site), preference: Int(wire.preference))
        if wire.hasVcpus { vcpus = try validatedLimit(wire.vcpus, atMost: 1e9).map { VCPUCount($0) } }
        if wire.hasGpus { gpus = try validatedLimit(wire.gpus, atMost: 1e9) }
    }

    fileprivate func wire(held: Amounts) -> WireSiteAgreement {
        var wire = WireSiteAgreement()
        wire.site = site.rawValue
        wire.preference = Int32(clamping: preference)
        if let vcpus { wire.vcpus = vcpus.rawValue }
        if let gpus { wire.gpus = gpus }
        wire.held = held.wire
        return wire
    }
}

extension ShareAccount {
    func changed(by request: WireAccountSetRequest) throws -> ShareAccount {
        var new = self
        let wire = request.account
        let limits = request.account.quota
        if wire.hasWeight { new.weight = try validatedLimit(wire.weight, atMost: 1e9) ?? 0 }
        if wire.hasSharesWork { new.sharesWork = wire.sharesWork ? true : nil }
        if wire.hasHighestPriority { new.highestPriority = Int(wire.highestPriority) }
        if wire.hasLongestRunSeconds { new.quota.timeLimit = try Duration(limit: wire.longestRunSeconds) }
        if limits.hasVcpus { new.quota.vcpus = try validatedLimit(limits.vcpus, atMost: 1e9).map { VCPUCount($0) } }
        if limits.hasGpus { new.quota.gpus = try validatedLimit(limits.gpus, atMost: 1e9) }
        if limits.hasJobs { new.quota.jobs = try validatedLimit(limits.jobs, atMost: 1e9).map { Int($0) } }
        if limits.hasMemoryBytes {
            new.quota.memory = try validatedLimit(limits.memoryBytes, atMost: 0x1p60).map { .bytes(Int64($0)) }
        }
        guard !request.allSites || wire.sites.isEmpty else {
            throw RPCFailure(.invalid, "give either some sites or all")
        }
        if request.allSites { new.sites = nil }
        if !wire.sites.isEmpty { new.sites = try wire.sites.map(SiteAgreement.init).sorted { $0.site < $1.site } }
        new.members = try edited(members, adding: wire.members, removing: request.removeMembers)
        if !wire.teachers.isEmpty || !request.removeTeachers.isEmpty {
            new.teachers = try edited(teachers ?? [], adding: wire.teachers, removing: request.removeTeachers)
        }
        return new
    }
}

extension JobQueue {
    func changed(by request: WireQueueSetRequest) throws -> JobQueue {
        var new = self
        let wire = request.queue
        if wire.hasPriority { new.priority = Int(wire.priority) }
        if wire.hasLongestRunSeconds { new.timeLimit = try Duration(limit: wire.longestRunSeconds) }
        if wire.hasIsDefault { new.isDefault = wire.isDefault }
        if wire.hasIsStopped { new.isStopped = wire.isStopped }
        new.labels = try labels.setting(wire.labels, removing: request.removeLabels, called: "label")
        new.accounts = try edited(accounts, adding: wire.accounts, removing: request.removeAccounts)
        return new
    }
}

extension Reservation {
    init(_ wire: WireReservation) throws {
        func moment(_ seconds: Double) throws -> Timestamp {
            Timestamp(seconds: try validatedLimit(seconds, atMost: 8e9) ?? 0)
        }
        func amount(_ number: Double) throws -> Double { try validatedLimit(number, atMost: 0x1p60) ?? 0 }
        try self.init(
            name: ReservationID(rawValue: wire.name),
            start: moment(wire.startUnixSeconds),
            end: moment(wire.endUnixSeconds),
            nodes: edited([], adding: wire.nodes),
            accounts: edited([], adding: wire.accounts)
        )
        guard wire.hasEach else { return }
        each = try Amounts(
            vcpus: amount(wire.each.vcpus),
            memory: amount(wire.each.memoryBytes),
            gpus: amount(wire.each.gpus)
        )
    }
}

extension [Label] {
    var wire: [String: String] { byKey }

    func has(_ wanted: [String: String]) -> Bool { wanted.allSatisfy { contains(.init(key: $0, value: $1)) } }
}

// MARK: Replies

extension WireSharesReply {
    init(_ state: ClusterState, capacities: [LabeledCapacity], at time: Timestamp) {
        self.init()
        let shares = state.shares
        let ledger = state.usage
        var waiting: [AccountID: UInt32] = [:]
        var counts: [QueueID?: (running: UInt32, waiting: UInt32)] = [:]
        var licenceWaiters: [String: UInt32] = [:]
        func count(_ job: JobRecord) {
            let waitingCount = UInt32(job.tasks?.implicitCount ?? (job.state == .queued && job.role.isRunnable ? 1 : 0))
            waiting[job.shareAccount, default: 0] &+= waitingCount
            counts[job.specification.scheduling.queue, default: (0, 0)].waiting &+= waitingCount
            for need in job.specification.resources.licences where !job.holdsLicences {
                licenceWaiters[need.name, default: 0] &+= waitingCount
            }
            if job.state.mayHaveContainer { counts[job.specification.scheduling.queue]?.running += 1 }
        }
        for job in state.activeJobs where job.role.countsAsJob { count(job) }
        for job in state.waitingJobs { count(job) }

        let capacity = capacities.reduce(Amounts.zero) { $0 + $1.amounts }
        let accountRules = Set(shares.accounts.map(\.name) + ledger.accounts + waiting.keys).sorted().map(
            shares.effectiveSettings
        )
        let used = accountRules.map { ledger.used(by: $0.name, at: time) }
        let totalWeight = accountRules.reduce(0) { $0 + ($1.name == ShareAccount.defaultName ? 0 : $1.weight) }
        let usage = used.reduce(0) { $0 + $1.dominantShare(of: capacity) }
        let siteUsage = SiteUsage(in: state)
        accounts = zip(accountRules, used).map { account, used in
            var wire = account.wire
            for agreement in account.sites ?? [] {
                wire.sites.append(agreement.wire(held: siteUsage?.held(by: account.name, at: agreement.site) ?? .zero))
            }
            wire.held = ledger.held(by: account.name).wire
            wire.used = used.wire
            wire.share = account.name == ShareAccount.defaultName ? 0 : account.weight / totalWeight
            wire.usage = usage > 0 ? used.dominantShare(of: capacity) / usage : 0
            wire.waitingJobs = waiting[account.name] ?? 0
            return wire
        }
        queues = shares.queues.map { queue in
            var wire = queue.wire
            wire.nodeCount = UInt32(capacities.count { queue.isServed(by: $0.labels) })
            (wire.runningJobs, wire.waitingJobs) = counts[queue.name] ?? (0, 0)
            return wire
        }
        reservations = shares.reservations.filter { $0.end > time }.sorted { $0.start < $1.start }.map(\.wire)
        licences = shares.licences.all.map { licence in
            var wire = WireLicence()
            wire.name = licence.name
            wire.total = UInt32(clamping: licence.count)
            wire.used = UInt32(clamping: state.usedLicences(licence.name))
            wire.waitingJobs = licenceWaiters[licence.name] ?? 0
            return wire
        }
        halfLifeSeconds = ledger.halfLife.inSeconds
    }
}

extension Amounts {
    fileprivate var wire: WireAmounts {
        .with {
            $0.vcpus = vcpus
            $0.memoryBytes = memory
            $0.gpus = gpus
            $0.jobs = jobs
        }
    }
}

extension ShareAccount {
    fileprivate var wire: WireShareAccount {
        var wire = WireShareAccount()
        wire.name = name.rawValue
        wire.weight = weight
        wire.members = members.map(\.rawValue)
        wire.teachers = (teachers ?? []).map(\.rawValue)
        wire.highestPriority = Int32(highestPriority)
        if let sharesWork { wire.sharesWork = sharesWork }
        if let vcpus = quota.vcpus { wire.quota.vcpus = vcpus.rawValue }
        if let memory = quota.memory { wire.quota.memoryBytes = Double(memory.rawValue) }
        if let gpus = quota.gpus { wire.quota.gpus = gpus }
        if let jobs = quota.jobs { wire.quota.jobs = Double(jobs) }
        if let limit = quota.timeLimit { wire.longestRunSeconds = limit.inSeconds }
        return wire
    }
}

extension JobQueue {
    fileprivate var wire: WireQueue {
        var wire = WireQueue()
        wire.name = name.rawValue
        wire.labels = labels.wire
        wire.accounts = accounts.map(\.rawValue)
        wire.priority = Int32(priority)
        wire.isDefault = isDefault
        wire.isStopped = isStopped
        if let timeLimit { wire.longestRunSeconds = timeLimit.inSeconds }
        return wire
    }
}

extension Reservation {
    fileprivate var wire: WireReservation {
        var wire = WireReservation()
        wire.name = name.rawValue
        wire.startUnixSeconds = start.seconds
        wire.endUnixSeconds = end.seconds
        wire.nodes = nodes.map(\.rawValue)
        wire.accounts = accounts.map(\.rawValue)
        if let each { wire.each = each.wire }
        return wire
    }
}

extension JobRecord {
    /// `held` or `paused`; nil when it is neither.
    var holdOrPauseState: String? {
        if isPaused { return "paused" }
        return blockers.hold != nil || (blockers.lock != nil && !state.mayHaveContainer && !state.isFinal)
            ? "held" : nil
    }

    /// Says who held or paused the job, and how to let it continue.
    var holdOrPauseMessage: String? {
        if let lockMessage, state != .stopping, holdOrPauseState != nil { return lockMessage }
        if let fullVolume = blockers.fullVolume, state != .stopping { return fullVolume.message }
        guard let halt = blockers.pause ?? blockers.hold, state != .stopping else { return nil }

        let name = specification.name.contains("[") ? "'\(specification.name)'" : specification.name
        if let node = halt.crashedNode {
            return "Held, because the agent of node \(node) crashed on it; an administrator can release it."
        }
        return isPaused
            ? "Paused by \(halt.by); `godwit job resume \(name)` resumes it."
            : "Held by \(halt.by); `godwit job release \(name)` releases it."
    }

    func addSchedulingOptions(to summary: inout WireJobSummary, at time: Timestamp) {
        if let holdOrPauseState, let holdOrPauseMessage {
            summary.halt = holdOrPauseState
            summary.message = holdOrPauseMessage
        }
        guard specification.hasSchedulingKeys else { return }
        let options = specification.scheduling
        summary.account = options.account?.rawValue ?? ""
        summary.queue = options.queue?.rawValue ?? ""
        summary.reservation = options.reservation?.rawValue ?? ""
        summary.priority = Int32(clamping: options.priority)
        guard let limit = options.timeLimit else { return }
        summary.longestRunSeconds = limit.inSeconds
        summary.runSeconds = runTime(at: time).inSeconds
    }
}
