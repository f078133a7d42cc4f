package import ClusterModel
internal import Glibc
package import LinuxSystem

// Connects containers to a bridge. Running ip(8) for each step would double the time of a container's start.
extension SystemNetwork {
    /// Makes a veth pair whose other end is `eth0` in the namespace at a path.
    package func addVethPair(
        _ name: String,
        hardwareAddress: [UInt8],
        peerAddress: [UInt8],
        peerNamespace: String
    ) throws(SystemError) {
        let namespace = try OwnedDescriptor(opening: peerNamespace, O_RDONLY)
        var message = Self.linkMessage(name)
        var peer = Self.linkMessage("eth0")
        peer.attributes.add(IFLA.address, peerAddress)
        peer.attributes.add(IFLA.namespace, namespace.rawValue)
        message.attributes.add(IFLA.address, hardwareAddress)
        message.attributes.nest(IFLA.info) {
            $0.add(IFLA.kind, "veth")
            $0.nest(IFLA.data) { $0.add(IFLA.peer, peer.bytes) }
        }
        try change(.link, .create, adding: [("the interface \(name)", message)])
        _ = consume namespace
    }

    /// Removes a veth pair by one of its ends, if it exists.
    package func removeVethPair(_ name: String) throws(SystemError) {
        try change(.link, [], adding: [], removing: [("the interface \(name)", Self.linkMessage(name))])
    }

    /// Applies the given settings to any interface, even one that is not marked as Godwit's, and brings it up.
    package func configureLink(
        _ name: String,
        mtu: Int? = nil,
        hardwareAddress: [UInt8]? = nil,
        queueLength: UInt32? = nil,
        bridge: String? = nil
    ) throws(SystemError) {
        var message = Self.linkMessage(name)
        message.setLinkUp()
        if let mtu { message.attributes.add(IFLA.mtu, UInt32(mtu)) }
        if let hardwareAddress { message.attributes.add(IFLA.address, hardwareAddress) }
        if let queueLength { message.attributes.add(IFLA.txQueueLength, queueLength) }
        if let bridge { message.attributes.add(IFLA.master, try index(bridge)) }
        try change(.link, [], verb: "bring up", adding: [("the interface \(name)", message)])
    }

    /// Pins the MAC address of a bridge without ports; otherwise the bridge would adopt its first port's address.
    package func pinAddress(ofBridge name: String) throws(SystemError) {
        let bridge = try index(name)
        let all = try list(.link, Message(header: []))
        guard !all.contains(where: { $0.attributes[IFLA.master] == bridge.nativeBytes }),
            let address = all.first(where: { $0.number(at: IFLA.indexOffset) == bridge })?.attributes[IFLA.address]
        else { return }
        var message = Self.linkMessage(name)
        message.attributes.add(IFLA.address, address)
        try change(.link, [], verb: "pin", adding: [("the address of \(name)", message)])
    }

    /// Enables or disables a bridge port; fails until the kernel has seen the port's carrier.
    package func setPort(_ name: String, isForwarding: Bool) throws(SystemError) {
        try setPort(name, BridgePort.state, to: isForwarding ? BridgePort.forwarding : BridgePort.disabled)
    }

    /// Marks a bridge port as isolated, so that no frames pass between it and other isolated ports.
    package func isolatePort(_ name: String) throws(SystemError) { try setPort(name, BridgePort.isolated, to: 1) }

    private func setPort(_ name: String, _ attribute: UInt16, to value: UInt8) throws(SystemError) {
        var message = Message(
            header: [UInt8(AF_BRIDGE), 0, 0, 0] + (try index(name)).nativeBytes + UInt64(0).nativeBytes
        )
        message.attributes.nest(IFLA.bridgePort) { $0.add(attribute, value) }
        try NetlinkSocket(.route).request(
            Object.link.setType,
            body: message.bytes,
            doing: "change the bridge's port \(name)"
        )
    }

    /// Adds a static forwarding entry to a bridge; a sticky entry stays even if the address is seen on another port.
    package func addForwardingEntry(
        _ hardwareAddress: [UInt8],
        to port: String,
        isSticky: Bool = false
    ) throws(SystemError) {
        try change(.neighbour, .replace, adding: [try entry(hardwareAddress, at: port, isSticky: isSticky)])
    }

    /// Removes a static forwarding entry.
    package func removeForwardingEntry(_ hardwareAddress: [UInt8], at port: String) throws(SystemError) {
        try change(.neighbour, [], adding: [], removing: [try entry(hardwareAddress, at: port, isSticky: false)])
    }

    private func entry(
        _ hardwareAddress: [UInt8],
        at port: String,
        isSticky: Bool
    ) throws(SystemError) -> (name: String, message: Message) {
        // These two states together make the entry static.
        let state = NDA.noARP | NDA.reachable
        let flags = isSticky ? NDA.masterFlag | NDA.stickyFlag : NDA.masterFlag
        let kind: [UInt8] = [state, 0, flags, 0]
        var message = Message(header: [UInt8(AF_BRIDGE), 0, 0, 0] + (try index(port)).nativeBytes + kind)
        message.attributes.add(NDA.hardwareAddress, hardwareAddress)
        return ("the forwarding entry of \(port)", message)
    }

    /// Gives an interface an address, which is usable at once, and the route to its network.
    package func addAddress(_ address: IPAddress, length: Int, on link: String) throws(SystemError) {
        var message = Message(
            header: [address.family, UInt8(length), UInt8(IFA.noDAD), 0] + (try index(link)).nativeBytes
        )
        message.attributes.add(IFA.local, address.bytes)
        try change(.address, .create, adding: [("the address \(address) on \(link)", message)])
    }

    /// Adds a default route through a gateway, which need not be in a network of the interface.
    package func addDefaultRoute(via gateway: IPAddress, on link: String) throws(SystemError) {
        var message = Message(header: [
            gateway.family, 0, 0, 0, UInt8(RTA.mainTable), RTA.boot, 0, RTA.unicast, RTA.onLink, 0, 0, 0,
        ])
        message.attributes.add(RTA.via, gateway.bytes)
        message.attributes.add(RTA.device, try index(link))
        try change(.route, .create, adding: [("the default route", message)])
    }
}
