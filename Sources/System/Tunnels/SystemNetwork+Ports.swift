package import ClusterModel
internal import Glibc
package import LinuxSystem

// What connects a container with a bridge. A run of ip(8) for each step would double the time of a start.
extension SystemNetwork {
    private enum IFLA {
        static let address: UInt16 = 1, mtu: UInt16 = 4, master: UInt16 = 10, port: UInt16 = 12, queue: UInt16 = 13
        static let info: UInt16 = 18, namespace: UInt16 = 28, kind: UInt16 = 1, data: UInt16 = 2, peer: UInt16 = 1
        static let portState: UInt16 = 1, isolated: UInt16 = 33
    }

    /// Makes a veth pair whose other end is `eth0` in the namespace at a path.
    package func addPair(
        _ name: String,
        hardwareAddress: [UInt8],
        peerAddress: [UInt8],
        peerNamespace: String
    ) throws(SystemError) {
        let namespace = try OwnedDescriptor(opening: peerNamespace, O_RDONLY)
        var message = Self.naming(name)
        var peer = Self.naming("eth0")
        peer.attributes.add(IFLA.address, peerAddress)
        peer.attributes.add(IFLA.namespace, namespace.rawValue)
        message.attributes.add(IFLA.address, hardwareAddress)
        message.attributes.nest(IFLA.info) {
            $0.add(IFLA.kind, "veth")
            $0.nest(IFLA.data) { $0.add(IFLA.peer, peer.bytes) }
        }
        try change(.link, .create, making: [("the interface \(name)", message)])
        _ = consume namespace
    }

    /// Removes a pair by one of its ends; none there is no error.
    package func removePair(_ name: String) throws(SystemError) {
        try change(.link, [], making: [], removing: [("the interface \(name)", Self.naming(name))])
    }

    /// Changes what is given of any interface, and sets it up.
    package func startLink(
        _ name: String,
        mtu: Int? = nil,
        hardwareAddress: [UInt8]? = nil,
        queueLength: UInt32? = nil,
        bridge: String? = nil
    ) throws(SystemError) {
        var message = Self.naming(name)
        message.header[8] = 1
        message.header[12] = 1
        if let mtu { message.attributes.add(IFLA.mtu, UInt32(mtu)) }
        if let hardwareAddress { message.attributes.add(IFLA.address, hardwareAddress) }
        if let queueLength { message.attributes.add(IFLA.queue, queueLength) }
        if let bridge { message.attributes.add(IFLA.master, try index(bridge)) }
        try change(.link, [], making: [("the interface \(name) work", message)])
    }

    /// Has a bridge without ports keep its hardware address, which would else follow that of its first port.
    package func pinAddress(ofBridge name: String) throws(SystemError) {
        let bridge = try index(name)
        let all = try list(.link, Message(header: []))
        guard !all.contains(where: { $0.attributes[IFLA.master] == bridge.native }),
            let address = all.first(where: { $0.number(at: 4) == bridge })?.attributes[IFLA.address]
        else { return }
        var message = Self.naming(name)
        message.attributes.add(IFLA.address, address)
        try change(.link, [], making: [("\(name) keep its address", message)])
    }

    /// Has a bridge use a port, or drop all of its frames; fails until the kernel has seen the port's carrier.
    package func setPort(_ name: String, isForwarding: Bool) throws(SystemError) {
        try setPort(name, IFLA.portState, to: isForwarding ? 3 : 0)
    }

    /// Keeps frames from passing between a port and others that are isolated.
    package func isolatePort(_ name: String) throws(SystemError) { try setPort(name, IFLA.isolated, to: 1) }

    private func setPort(_ name: String, _ attribute: UInt16, to value: UInt8) throws(SystemError) {
        var message = Message(header: [UInt8(AF_BRIDGE), 0, 0, 0] + (try index(name)).native + UInt64(0).native)
        message.attributes.nest(IFLA.port) { $0.add(attribute, value) }
        // RTM_SETLINK.
        try NetlinkSocket(.route).request(19, body: message.bytes, doing: "change the bridge's port \(name)")
    }

    /// Has a bridge send the frames for a hardware address to a port; `isSticky` even if it hears it at another.
    package func direct(_ hardwareAddress: [UInt8], to port: String, isSticky: Bool = false) throws(SystemError) {
        try change(.neighbour, .replace, making: [try entry(hardwareAddress, at: port, isSticky: isSticky)])
    }

    /// Takes that back.
    package func forget(_ hardwareAddress: [UInt8], at port: String) throws(SystemError) {
        try change(.neighbour, [], making: [], removing: [try entry(hardwareAddress, at: port, isSticky: false)])
    }

    private func entry(
        _ hardwareAddress: [UInt8],
        at port: String,
        isSticky: Bool
    ) throws(SystemError) -> (name: String, message: Message) {
        // NUD_NOARP and NUD_REACHABLE make it static; NTF_MASTER, and NTF_STICKY.
        let kind: [UInt8] = [0x42, 0, isSticky ? 0x44 : 0x04, 0]
        var message = Message(header: [UInt8(AF_BRIDGE), 0, 0, 0] + (try index(port)).native + kind)
        message.attributes.add(2, hardwareAddress)
        return ("the forwarding entry of \(port)", message)
    }

    /// Gives an interface an address, which is usable at once, and the route to its network.
    package func addAddress(_ address: IPAddress, length: Int, on link: String) throws(SystemError) {
        // IFA_F_NODAD, and IFA_LOCAL.
        var message = Message(header: [address.family, UInt8(length), 2, 0] + (try index(link)).native)
        message.attributes.add(2, address.bytes)
        try change(.address, .create, making: [("the address \(address) on \(link)", message)])
    }

    /// Routes all else to a gateway, which need not be in a network of the interface.
    package func addDefaultRoute(via gateway: IPAddress, on link: String) throws(SystemError) {
        // The main table, RTPROT_BOOT, unicast and RTNH_F_ONLINK; then RTA_GATEWAY and RTA_OIF.
        var message = Message(header: [gateway.family, 0, 0, 0, 254, 3, 0, 1, 4, 0, 0, 0])
        message.attributes.add(5, gateway.bytes)
        message.attributes.add(4, try index(link))
        try change(.route, .create, making: [("the default route", message)])
    }
}
