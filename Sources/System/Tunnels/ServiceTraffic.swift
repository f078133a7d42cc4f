internal import ClusterModel
internal import Glibc
internal import LinuxSystem
internal import Overlay

/// The packets and connections that a node's clients send to the stable addresses of services.
package protocol ServiceTraffic: Sendable {
    /// Passes on the packets that rules log to an NFLOG group, for as long as the agent runs.
    func watch(group: UInt16, _ receive: @escaping @Sendable (LoggedPacket) -> Void) async throws
    /// Sends the first packet of a TCP connection again, so that its client need not wait for its retransmission.
    func resend(_ packets: [LoggedPacket]) async throws
    /// Forgets the selected UDP flows, which would otherwise keep their destination for as long as the client sends.
    func forgetDatagramFlows(where isOutdated: @escaping @Sendable (TranslatedConnection) -> Bool) async throws
}

/// The traffic in the agent's network namespace.
package struct SystemServiceTraffic: ServiceTraffic {
    /// How much of a packet is copied; enough for the largest IP and TCP headers.
    private static let copiedBytes: UInt32 = 128

    package init() {}

    package func watch(group: UInt16, _ receive: @escaping @Sendable (LoggedPacket) -> Void) throws {
        let socket = try Socket(AF_NETLINK, SOCK_RAW, protocol: NetlinkSocket.Family.netfilter.rawValue)
        try Self.bind(socket, to: group)
        try SystemThread.start(name: "godwit-services") {
            while true {
                guard let message = socket.receive()?.bytes else {
                    _ = PollingThread.wait(for: [socket.descriptor.rawValue], within: .seconds(3600))
                    continue
                }
                guard Self.type(of: message) == NFLOG.packet else { continue }
                let body = message.prefix(Int(UInt32(native: message[...]))).dropFirst(NLMSG.headerBytes)
                let payload = NetlinkAttributes(parsing: body.dropFirst(NFT.headerBytes))[NFLOG.payload]
                if let packet = payload.flatMap(LoggedPacket.init) { receive(packet) }
            }
        }
    }

    private static func bind(_ socket: Socket, to group: UInt16) throws(SystemError) {
        var settings = NetlinkAttributes()
        settings.add(NFLOG.command, NFLOG.bind)
        settings.add(NFLOG.mode, copiedBytes.bigEndian.nativeBytes + [NFLOG.copyPacket, 0])
        let body: [UInt8] = [0, 0] + group.bigEndian.nativeBytes + settings.bytes
        let request = NetlinkSocket.message(NFLOG.configure, flags: NLMF.acknowledge, body: body)
        let kernel = UInt16(AF_NETLINK).nativeBytes + [UInt8](repeating: 0, count: 10)
        guard socket.send(request, to: kernel) else { throw .last("listen to", "NFLOG group \(group)") }
        // The kernel has queued its answer by now, possibly behind the first packets.
        while let message = socket.receive()?.bytes {
            guard type(of: message) == NLMSG.error else { continue }
            let code = Int32(native: message.dropFirst(NLMSG.headerBytes))
            if code == 0 { return }
            let remedy = "The kernel needs nfnetlink_log, and no other program may use that group."
            throw SystemError("listen to", "NFLOG group \(group)", code: -code, remedy: remedy)
        }
    }

    private static func type(of message: [UInt8]) -> UInt16 { UInt16(native: message.dropFirst(NLMSG.typeOffset)) }

    package func resend(_ packets: [LoggedPacket]) throws {
        let socket = try Socket(AF_INET, SOCK_RAW, protocol: Int32(IPPROTO_RAW))
        for packet in packets {
            // The client retransmits a packet that is lost here.
            guard let bytes = packet.completed else { continue }
            socket.send(bytes, to: UDPEndpoint(packet.destination, port: 0).socketAddress)
        }
    }

    package func forgetDatagramFlows(where isOutdated: @escaping @Sendable (TranslatedConnection) -> Bool) async throws
    {
        try await tryOnThread {
            let table = try ConnectionTable()
            for flow in try table.translatedDatagramFlows() where isOutdated(flow) {
                try table.remove(flow.original, .udp)
            }
        }
    }
}

/// Takes its packets and flows from a test.
package actor InMemoryServiceTraffic: ServiceTraffic {
    /// The packets that were sent again.
    package private(set) var resent: [LoggedPacket] = []
    /// The UDP flows that have not been forgotten.
    package private(set) var flows: [TranslatedConnection]
    private var receive: (@Sendable (LoggedPacket) -> Void)?

    package init(flows: [TranslatedConnection] = []) { self.flows = flows }

    /// Hands a packet to the watcher.
    package func log(_ packet: LoggedPacket) { receive?(packet) }

    package func watch(group: UInt16, _ receive: @escaping @Sendable (LoggedPacket) -> Void) { self.receive = receive }
    package func resend(_ packets: [LoggedPacket]) { resent += packets }
    package func forgetDatagramFlows(where isOutdated: @escaping @Sendable (TranslatedConnection) -> Bool) {
        flows.removeAll(where: isOutdated)
    }
}
