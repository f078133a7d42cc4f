package import ClusterModel
internal import Glibc
package import LinuxSystem

/// Configures the network namespace of the calling thread through rtnetlink(7).
package struct SystemNetwork: KernelNetwork {
    /// The number that Godwit uses as its interface group, routing table, rule priority and VXLAN ID.
    package static let mark: UInt32 = 7420
    /// The routing protocol number of Godwit's routes and rules.
    static let routingProtocol: UInt8 = 174

    package init() {}

    /// A kind of kernel object; the raw value is its `RTM_NEW*` message type.
    enum Object: UInt16 {
        case link = 16
        case address = 20
        case route = 24
        case neighbour = 28
        case rule = 32

        var newType: UInt16 { rawValue }
        var deleteType: UInt16 { rawValue + 1 }
        var getType: UInt16 { rawValue + 2 }
        var setType: UInt16 { rawValue + 3 }
        /// The size of `ifinfomsg`, `ifaddrmsg`, or else `rtmsg` and `ndmsg`.
        var headerBytes: Int { self == .link ? 16 : self == .address ? 8 : 12 }
    }

    /// A fixed header and its attributes.
    struct Message {
        var header: [UInt8]
        var attributes = NetlinkAttributes()

        var bytes: [UInt8] { header + attributes.bytes }
        mutating func setLinkUp() {
            header[IFLA.flagsOffset] = IFLA.up
            header[IFLA.changeOffset] = IFLA.up
        }

        func number(at offset: Int) -> UInt32 { UInt32(native: header.dropFirst(offset)) }
        func address(_ type: UInt16) -> IPAddress? { attributes[type].flatMap(IPAddress.init(bytes:)) }
    }

    func list(
        _ object: Object,
        _ query: Message,
        flags: NetlinkSocket.Flags = .dump
    ) throws(SystemError) -> [Message] {
        var query = query
        let length = object.headerBytes
        query.header += repeatElement(0, count: length - query.header.count)
        do throws(SystemError) {
            return try NetlinkSocket(.route)
                .request(
                    object.getType,
                    flags: flags,
                    body: query.bytes,
                    doing: "read the kernel's \(object) table"
                )
                .map { Message(header: Array($0.prefix(length)), attributes: .init(parsing: $0.dropFirst(length))) }
        } catch {
            guard error.isAbsent else { throw error }
            return []
        }
    }

    /// Creates objects before it removes others, so that no packet is dropped in between.
    ///
    /// It continues after a failure, and throws the first error at the end.
    func change(
        _ object: Object,
        _ flags: NetlinkSocket.Flags,
        verb: String = "make",
        adding: [(name: String, message: Message)],
        removing: [(name: String, message: Message)] = []
    ) throws(SystemError) {
        guard !adding.isEmpty || !removing.isEmpty else { return }
        let socket = try NetlinkSocket(.route)
        let hasIPv6 = FileSystem.exists("/proc/sys/net/ipv6")
        var failure: SystemError?
        for (name, message) in adding where hasIPv6 || message.header[RTM.familyOffset] != AF_INET6 {
            do { try socket.request(object.newType, flags: flags, body: message.bytes, doing: "\(verb) \(name)") } catch
            {
                failure = failure ?? error
            }
        }
        for (name, message) in removing {
            do { try socket.request(object.deleteType, body: message.bytes, doing: "remove \(name)") } catch {
                if !error.isAbsent { failure = failure ?? error }
            }
        }
        if let failure { throw failure }
    }

    func index(_ link: String) throws(SystemError) -> UInt32 {
        let index = unsafe if_nametoindex(link)
        guard index != 0 else { throw .last("find the interface", link) }
        return index
    }

    // MARK: Interfaces

    package func links() throws(SystemError) -> [KernelLink] { try list(.link, Message(header: [])).map(Self.link) }

    package func link(_ name: String) throws(SystemError) -> KernelLink? {
        try list(.link, Self.linkMessage(name), flags: []).first.map(Self.link)
    }

    static func linkMessage(_ name: String) -> Message {
        var message = Message(header: [UInt8](repeating: 0, count: Object.link.headerBytes))
        message.attributes.add(IFLA.name, name)
        return message
    }

    private static func link(_ message: Message) -> KernelLink {
        let all = message.attributes
        let info = message.attributes.nested(IFLA.info)
        let data = info.nested(IFLA.data)
        let kind: LinkKind? =
            switch info.text(IFLA.kind) {
            case "bridge": .bridge
            case "wireguard": .wireGuard
            case "macvlan": .macvlan(parent: all.integer(IFLA.parent) ?? 0)
            case "vxlan":
                IPAddress(bytes: data[VXLAN.local] ?? data[VXLAN.local6] ?? []).map {
                    .vxlan(local: $0, port: UInt16(bigEndian: data.integer(VXLAN.port) ?? 0))
                }
            default: nil
            }
        return KernelLink(
            name: all.text(IFLA.name) ?? "",
            index: message.number(at: IFLA.indexOffset),
            kind: kind,
            hardwareAddress: all[IFLA.address] ?? [],
            isManaged: all[IFLA.group] == mark.nativeBytes,
            isUp: message.header[IFLA.flagsOffset] & IFLA.up != 0,
            mtu: all.integer(IFLA.mtu) ?? 0,
            alias: all.text(IFLA.alias)
        )
    }

    package func addLink(_ name: String, _ kind: LinkKind, hardwareAddress: [UInt8]?) throws(SystemError) {
        var message = Self.linkMessage(name)
        var data = NetlinkAttributes()
        message.attributes.add(IFLA.group, Self.mark)
        if let hardwareAddress { message.attributes.add(IFLA.address, hardwareAddress) }
        let module: String
        switch kind {
        case .bridge: module = "bridge"
        case .wireGuard: module = "wireguard"
        case .macvlan(let parent):
            module = "macvlan"
            message.attributes.add(IFLA.parent, parent)
        case .vxlan(let local, let port):
            module = "vxlan"
            data.add(VXLAN.id, Self.mark)
            data.add(local.isIPv6 ? VXLAN.local6 : VXLAN.local, local.bytes)
            data.add(VXLAN.learning, UInt8(0))
            data.add(VXLAN.port, port.bigEndian)
        }
        message.attributes.nest(IFLA.info) {
            $0.add(IFLA.kind, module)
            if !data.all.isEmpty { $0.nest(IFLA.data) { $0 = data } }
        }
        do { try change(.link, .create, adding: [("the interface \(name)", message)]) } catch {
            let remedy = error.code == EOPNOTSUPP ? "Load the kernel's module (`modprobe \(module)`)." : nil
            throw SystemError(error.operation, "", code: error.code, remedy: remedy)
        }
    }

    package func bringUpLink(_ name: String, mtu: Int, alias: String?) throws(SystemError) {
        var message = Self.linkMessage(name)
        message.setLinkUp()
        message.attributes.add(IFLA.group, Self.mark)
        message.attributes.add(IFLA.mtu, UInt32(mtu))
        if let alias { message.attributes.add(IFLA.alias, alias) }
        try change(.link, [], verb: "bring up", adding: [("the interface \(name)", message)])
    }

    package func removeLink(_ name: String) throws(SystemError) {
        guard try link(name)?.isManaged == true else { return }
        try change(.link, [], adding: [], removing: [("the interface \(name)", Self.linkMessage(name))])
    }

    // MARK: Addresses

    package func setAddresses(_ addresses: [IPAddress], on link: String) throws(SystemError) {
        try set(addresses, on: link, floatingFor: nil)
    }

    package func floatingAddresses(on link: String) throws(SystemError) -> [IPAddress] {
        try addresses(of: index(link), floating: true)
    }

    package func setFloatingAddresses(
        _ addresses: [IPAddress],
        on link: String,
        lifetime: Duration?
    ) throws(SystemError) {
        try set(addresses, on: link, floatingFor: lifetime.map { UInt32($0.components.seconds) } ?? .max)
    }

    /// Lists the permanent or the floating host addresses of an interface.
    ///
    /// Floating (failover) addresses are created with a preferred lifetime of 0, so the kernel flags them as
    /// deprecated. That flag identifies them, and keeps the kernel from choosing them as a source address.
    private func addresses(of index: UInt32, floating: Bool) throws(SystemError) -> [IPAddress] {
        try list(.address, Message(header: [0, 0, 0, 0] + index.nativeBytes)).compactMap { message in
            guard message.number(at: IFA.indexOffset) == index,
                (message.header[IFA.flagsOffset] & IFA.deprecated != 0) == floating,
                let address = message.address(IFA.address), message.header[IFA.lengthOffset] == address.bytes.count * 8
            else { return nil }
            return address
        }
    }

    private func set(_ desired: [IPAddress], on link: String, floatingFor seconds: UInt32?) throws(SystemError) {
        let index = try index(link)
        let existing = try addresses(of: index, floating: seconds != nil)
        func message(_ address: IPAddress) -> (String, Message) {
            var message = Message(header: [address.family, UInt8(address.bytes.count * 8), 0, 0] + index.nativeBytes)
            message.attributes.add(IFA.local, address.bytes)
            message.attributes.add(IFA.flags, IFA.noDAD | IFA.noPrefixRoute)
            if let seconds { message.attributes.add(IFA.lifetimes, [0, seconds, 0, 0].flatMap(\.nativeBytes)) }
            return ("the address \(address) on \(link)", message)
        }
        try change(
            .address,
            .replace,
            adding: desired.filter { seconds != nil || !existing.contains($0) }.map(message),
            removing: existing.filter { !desired.contains($0) }.map(message)
        )
    }

    // MARK: Settings and frames

    package func sysctl(_ path: String) -> String? { try? FileSystem.readLine("/proc/sys/net/" + path) }

    package func setSysctl(_ path: String, to value: String) throws(SystemError) {
        if let existing = sysctl(path), existing != value {
            try FileSystem.writeValue(value, to: "/proc/sys/net/" + path)
        }
    }

    package func openFramePort(ofType type: UInt16) throws(SystemError) -> any FramePort { try PacketSocket(type) }
}

extension IPAddress {
    var family: UInt8 { UInt8(isIPv6 ? AF_INET6 : AF_INET) }
}
