package import JobModel
internal import LinuxSystem
internal import Synchronization

// Networks of containers that have their own address: setup, buffering of frames during a freeze, and removal.
//
// Every call is idempotent and safe after a crash of the agent. A crash loses the buffered frames; the restarted agent
// repairs the bridge's state when it adopts the container.
extension ContainerRuntime {
    /// Starts buffering a container's incoming frames, unless it uses the node's network or is locked already.
    ///
    /// Outgoing frames pass until ``blockNetwork(of:)``. The buffer keeps the newest
    /// ``ContainerBridge/frameBufferLimit`` bytes.
    package func lockNetwork(of id: ContainerID) async throws {
        guard let (link, network) = try link(of: id), frameBuffer(of: id) == nil else { return }
        try await divert(id, link, network)
    }

    func divert(_ id: ContainerID, _ link: ContainerLink, _ network: ContainerNetwork) async throws {
        let hold = try await NetworkNamespace.run(in: link.bridge.namespace) { () throws(SystemError) in
            try IncomingFrameBuffer(link, hardwareAddress: network.hardwareAddress, limit: link.bridge.frameBufferLimit)
        }
        try withErrorContext("buffering incoming frames for \(id)") { () throws(SystemError) in try hold.begin() }
        do { try await link.divert(network) } catch {
            await bestEffort("reconnect a network", of: id) { try await link.attach(network) }
            _ = await hold.end()
            throw error
        }
        frameBuffers.withLock { $0[id] = hold }
    }

    /// Deletes the iptables rules with which CRIU drops all packets of a container.
    ///
    /// An aborted lazy (post-copy) dump leaves these rules behind.
    func removeLazyDumpRules(of id: ContainerID) async throws {
        let folder = try folder(of: id)
        let options = try FileSystem.readText(folder.criuOptions, limit: 64 << 20)
        guard options.contains(FrozenMemory.criuOption) else { return }
        guard try folder.readSpecification().hasOwnNetwork else { return await unlock(tcpSockets(of: id)) }
        // The namespace is entered through a process, because it has no name if the container has no address.
        guard let process = folder.readProcess()?.identity, process.isAlive else { return }
        for program in ["iptables-restore", "ip6tables-restore"] {
            // The command fails and changes nothing if the rules are not there.
            _ = try await Tool("nsenter", package: "util-linux").run(
                ["--net=/proc/\(process.pid)/ns/net", program, "--wait", "--noflush"],
                environment: criuEnvironment,
                input: "*filter\n-D INPUT -j CRIU\n-D OUTPUT -j CRIU\n-F CRIU\n-X CRIU\nCOMMIT\n",
                timeout: .seconds(10)
            )
        }
    }

    /// Whether the container's incoming frames are being buffered.
    package func isNetworkLocked(of id: ContainerID) -> Bool { frameBuffer(of: id) != nil }

    /// Disconnects a container that has migrated, and returns its buffered frames for the destination.
    ///
    /// The bridge forwards or floods later frames as usual. Each frame is either returned or forwarded, never both.
    package func handOverNetwork(of id: ContainerID) async throws -> BufferedFrames {
        guard let (link, network) = try link(of: id) else { return BufferedFrames() }
        await forgetTranslations(of: id)
        guard let hold = frameBuffer(of: id) else {
            try await link.blockTraffic()
            return BufferedFrames()
        }
        try await link.release(network)
        frameBuffers.withLock { $0[id] = nil }
        return await hold.end()
    }

    /// Delivers frames to a container ahead of those that this node has buffered for it.
    package func inject(_ held: BufferedFrames, into id: ContainerID) async throws {
        guard !held.frames.isEmpty, let (link, _) = try link(of: id) else { return }
        if let hold = frameBuffer(of: id) { return hold.inject(held) }
        try await NetworkNamespace.run(in: link.bridge.namespace) { () throws(SystemError) in
            let frameSocket = try FrameSocket(link.hostInterface)
            for frame in held.frames { try? frameSocket.send(frame) }
        }
    }

    /// Announces the container's address with a gratuitous ARP request (RFC 5227).
    package func announce(_ id: ContainerID) async throws {
        if let (link, network) = try link(of: id) { try await announce(link, network) }
    }

    private func announce(_ link: ContainerLink, _ network: ContainerNetwork) async throws {
        let frame = Self.gratuitousARP(network)
        try await NetworkNamespace.run(in: link.namespace) { () throws(SystemError) in
            let socket = try FrameSocket("eth0")
            try socket.send(frame)
            socket.closeInBackground()
        }
    }

    static func gratuitousARP(_ network: ContainerNetwork) -> [UInt8] {
        let own = network.hardwareAddress
        let address = network.address.address.bytes
        let broadcast = [UInt8](repeating: 0xFF, count: 6)
        // EtherType ARP, hardware Ethernet, protocol IPv4, address lengths, operation request. The frame is then
        // padded.
        let request: [UInt8] = [0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, 1]
        let frame = broadcast + own + request + own + address + [0, 0, 0, 0, 0, 0] + address
        let minimumFrameBytes = 60
        return frame + [UInt8](repeating: 0, count: minimumFrameBytes - frame.count)
    }

    /// Delivers the buffered frames once and in order, and restores normal delivery.
    ///
    /// Does nothing for a container on the node's network.
    @discardableResult
    package func unlockNetwork(of id: ContainerID) async throws -> BufferedFrameStatistics {
        guard let (link, network) = try link(of: id) else { return BufferedFrameStatistics() }
        await reclaimTranslations(of: id)
        guard let hold = frameBuffers.withLock({ $0.removeValue(forKey: id) }) else {
            try await link.attach(network)
            return BufferedFrameStatistics()
        }
        // Reopen the port first, because the container acknowledges replayed frames immediately.
        do { try await link.unblockTraffic() } catch {
            frameBuffers.withLock { $0[id] = hold }
            throw error
        }
        var count = hold.replay()
        // From here on frames go to the container; the few still queued at the TAP device are delivered below.
        do { try await link.attach(network) } catch {
            frameBuffers.withLock { $0[id] = hold }
            throw error
        }
        let rest = await hold.end()
        hold.inject(rest)
        count.add(rest)
        return count
    }

    /// Blocks a frozen container's outgoing frames until ``unlockNetwork(of:)``.
    ///
    /// Otherwise retransmissions would carry later timestamps than the restored container's segments, which peers would
    /// then drop (RFC 7323, PAWS). Blocking also keeps peers from seeing the connections close when the processes are
    /// killed.
    package func blockNetwork(of id: ContainerID) async throws {
        if let (link, _) = try link(of: id) { try await link.blockTraffic() }
    }

    /// The address of each container that has one, whether it runs or has ended.
    package func addresses() async throws -> [ContainerID: IPv4Address] {
        try await tryOnThread { [self] in
            var addresses: [ContainerID: IPv4Address] = [:]
            for id in try FileSystem.list(configuration.containersFolder).map(ContainerID.init(rawValue:))
            where id.isSafe {
                addresses[id] = try folder(of: id).readRecord()?.network?.address.address
            }
            return addresses
        }
    }

    /// The prefix of the names of this agent's network namespaces, as ip-netns(8) lists them.
    package var networkPrefix: String { ContainerLink.prefix(configuration.stateFolder) }

    // MARK: Setup and removal

    private func frameBuffer(of id: ContainerID) -> IncomingFrameBuffer? { frameBuffers.withLock { $0[id] } }

    /// The interfaces of a container that has a network of its own; nil when it has none, or there is no such
    /// container.
    private func link(of id: ContainerID) throws -> (ContainerLink, ContainerNetwork)? {
        guard let network = try folder(of: id).readRecord()?.network else { return nil }
        return (try newLink(id, network), network)
    }

    func newLink(_ id: ContainerID, _ network: ContainerNetwork) throws -> ContainerLink {
        guard let bridge = network.routed == nil ? configuration.bridge : configuration.routedBridge else {
            throw ContainerError(
                .settingInvalid,
                "This node has no bridge for containers with an address of their own.",
                remedy: "Set network.bridge and network.subnet; `godwitd doctor` says more."
            )
        }
        return ContainerLink(id, on: bridge, stateFolder: configuration.stateFolder)
    }

    /// Creates a new container's network; with `isReportable`, incoming frames are buffered from the start.
    func makeNetwork(
        _ network: ContainerNetwork?,
        of id: ContainerID,
        inNamespaceOf process: Int32? = nil,
        isHeld: Bool
    ) async throws {
        guard let network else { return }
        let link = try newLink(id, network)
        try await link.make(network, inNamespaceOf: process)
        // Start buffering before joining the bridge: until its sockets are restored, the container would answer with
        // resets.
        if isHeld { try await divert(id, link, network) }
        try await link.joinBridge()
        guard !isHeld else { return }
        try await link.attach(network)
        // The address may have been on another node before.
        try await announce(link, network)
    }

    /// Waits up to 2 s for the kernel to send an exited container's last data and close its connections.
    ///
    /// Do not call it for a killed container whose connections may continue on another node.
    package func lingerNetwork(of id: ContainerID) async {
        guard let (link, _) = try? link(of: id) else { return }
        let deadline = ContinuousClock.now + .seconds(2)
        while ContinuousClock.now < deadline {
            let isClosing = try? await NetworkNamespace.run(in: link.namespace) { Self.hasClosingConnections }
            guard isClosing == true else { return }
            try? await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Whether this thread's network namespace has a connection in FIN_WAIT1, LAST_ACK or CLOSING (proc_net_tcp.txt).
    private static var hasClosingConnections: Bool {
        for (file, counters) in [("tcp", "sockstat"), ("tcp6", "sockstat6")] {
            // Listing the connections takes milliseconds, because the kernel walks the table of the whole machine.
            let counts = (try? FileSystem.readText("/proc/thread-self/net/\(counters)")) ?? ""
            if counts.contains("\(file.uppercased()): inuse 0") { continue }
            let text = (try? FileSystem.readText("/proc/thread-self/net/\(file)", limit: 16 << 20)) ?? ""
            for line in text.split(separator: "\n").dropFirst() {
                let fields = line.split(separator: " ")
                if fields.count > 3, ["04", "09", "0B"].contains(fields[3]) { return true }
            }
        }
        return false
    }

    /// Removes the network of a container that is gone.
    func removeNetwork(of id: ContainerID) async throws {
        let hold = frameBuffers.withLock { $0.removeValue(forKey: id) }
        let bridge = configuration.bridge ?? configuration.routedBridge
        try await ContainerLink(id, on: bridge, stateFolder: configuration.stateFolder).remove()
        _ = await hold?.end()
    }

    /// Removes network namespaces whose container is gone, for example because its folder was deleted by hand.
    func removeStrayNetworks(except names: Set<String>) async {
        let prefix = networkPrefix
        for name in (try? FileSystem.list(NetworkNamespace.folder)) ?? [] where name.hasPrefix(prefix) {
            let id = ContainerID(rawValue: String(name.dropFirst(prefix.count)))
            if !names.contains(id.rawValue) {
                await bestEffort("remove a stray network", of: id) { try await removeNetwork(of: id) }
            }
        }
    }

    /// Reconnects a container whose previous agent may have been killed while the network was locked.
    func adoptNetwork(of id: ContainerID) async throws {
        guard let (link, network) = try link(of: id) else { return }
        // The bridge may have been recreated.
        try await link.joinBridge()
        try await link.attach(network)
        // The container may have migrated here without being announced.
        try await announce(link, network)
    }
}
