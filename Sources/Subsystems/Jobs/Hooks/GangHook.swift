import ClusterState
import Containers
import JobModel
import LinuxSystem
import Transport

/// Holds a member of a gang (a multi-node job) until all members are ready.
///
/// The hook then gives the member the addresses of the other members and the gang's secret.
struct GangHook: JobHook {
    let gangSecret: @Sendable (JobRecord) async throws -> [UInt8]

    func applies(to record: JobRecord) -> Bool { record.member != nil }

    func prestart(_ plan: inout ContainerPlan, of record: JobRecord, in context: RunContext) async throws {
        guard let member = record.member else { return }
        let secret = try await gangSecret(record)
        if !member.isReady { try await reportReady(record, in: context) }
        let state = try await waitForRelease(record, in: context)
        let listeners = state.siblings(of: record).compactMap(\.listener)
        guard listeners.count == record.specification.memberCount else {
            throw RPCFailure(.conflict, "node \(context.node) does not know the addresses of all members")
        }
        let job = plan.specification
        plan.gangMember = state.containerMember(record)
        plan.specification.container.hostname = GangLaunch.hostname(of: member.number)
        plan.specification.environment.add(
            defaults: GangLaunch.variables(of: member.number, in: job, port: listeners[0].port)
        )
        // Open MPI refuses to have both an include list and an exclude list of interfaces.
        if job.usesHostNetwork, !job.environment.contains(where: { $0.name.hasSuffix("_if_exclude") }) {
            plan.specification.environment.add(defaults: GangLaunch.interfaceVariables(for: listeners.map(\.address)))
        }
        // Without the variable, NCCL prefers IP over InfiniBand.
        if job.usesHostNetwork,
            (try? FileSystem.list("/sys/class/net"))?.contains(where: { $0.hasPrefix("ib") }) != true
        {
            // NCCL's own exclusions lack Godwit's bridges and tunnels. The entries are prefixes of interface names.
            plan.specification.environment.add(defaults: ["NCCL_SOCKET_IFNAME": "^docker,lo,virbr,godwit,gwt,gwg"])
        }
        plan.files += GangLaunch.files(of: member.number, in: job, listeners: listeners, secret: secret).map {
            ContainerFile(.bytes(Array($0.text.utf8), mode: $0.mode), at: $0.path)
        }
    }

    private func reportReady(_ record: JobRecord, in context: RunContext) async throws {
        var listener: MemberListener?
        if record.address == nil {
            let address =
                record.specification.usesHostNetwork ? await context.newestState.hostAddress(of: context.node) : nil
            listener = MemberListener(address: address ?? .loopbackHost, port: try Self.freePorts())
        }
        let ready = GangCommand.memberReady(
            job: record.id,
            incarnation: record.incarnation,
            listener: listener,
            time: context.now()
        )
        if let refusal = await context.report([.gang(ready)]).last?.refusal { throw refusal }
    }

    /// Waits until all members are ready.
    ///
    /// There is no timeout here, because the leader stops the member at the start timeout.
    private func waitForRelease(_ record: JobRecord, in context: RunContext) async throws -> ClusterState {
        let (changes, signal) = AsyncStream<Void>.makeStream(bufferingPolicy: .bufferingNewest(1))
        context.onRecordChange { _ in signal.yield() }
        signal.yield()
        for await _ in changes {
            let state = await context.newestState
            guard let newest = state.job(record.id), newest.incarnation == record.incarnation, newest.state == .starting
            else { break }
            if newest.member?.isReleased == true { return state }
        }
        throw CancellationError()
    }

    /// The first of two consecutive free ports below the kernel's ephemeral range.
    private static func freePorts() throws -> UInt16 {
        for _ in 0..<100 {
            let port = 2 * UInt16.random(in: 10000..<14500)
            if Machine.isFree(port: port), Machine.isFree(port: port + 1) { return port }
        }
        throw RPCFailure(.conflict, "the node has no free TCP port from 20000 to 28999")
    }
}

extension IPv4Address {
    fileprivate static let loopbackHost = IPv4Address(rawValue: 0x7F00_0001)
}

extension JobRecord {
    /// The address and port at which the other members reach this member.
    fileprivate var listener: (address: IPv4Address, port: UInt16)? {
        address.map { ($0.address, GangLaunch.standardPort) } ?? member?.listener.map { ($0.address, $0.port) }
    }
}

extension ClusterState {
    func containerMember(_ record: JobRecord) -> ContainerMember {
        ContainerMember(
            hosts: GangLaunch.hosts(siblings(of: record).map { $0.listener?.address ?? .loopbackHost }),
            isIdle: record.specification.gang?.launch == .mpi && record.member?.number != 0
        )
    }

    /// An IP address of this machine.
    ///
    /// The advertised address alone is not enough: it may be a host name, a loopback address or a router's address.
    func hostAddress(of nodeID: NodeID) -> IPv4Address? {
        let localAddresses = Machine.addresses().compactMap { IPv4Address($0) }
        let advertised = node(nodeID).flatMap { IPv4Address(String($0.address.prefix { $0 != ":" })) }
        let preferred = network.attachment(of: nodeID)?.report.underlay.ipv4 ?? advertised
        return localAddresses.first { $0 == preferred } ?? localAddresses.first
    }
}

extension [JobSpecification.EnvironmentVariable] {
    /// Adds the variables that the job does not set itself.
    package mutating func add(defaults: [String: String]) {
        let definedNames = Set(map(\.name))
        for (name, value) in defaults.sorted(by: <) where !definedNames.contains(name) {
            append(Element(name: name, value: value))
        }
    }
}
