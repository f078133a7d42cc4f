package import ClusterModel
internal import Glibc
package import LinuxSystem

/// The network namespace of the calling thread, through rtnetlink(7).
package struct SystemNetwork: KernelNetwork {
    /// The group of Godwit's interfaces, its routing table, the priority of its rules and the number of its VXLAN.
    package static let mark: UInt32 = 7420
    /// The protocol of its routes and rules.
    static let origin: UInt8 = 174

    /// Opens nothing.
    package init() {}

    /// `RTM_NEW*`; the next type removes, the one after it asks.
    enum Object: UInt16 {
        case link = 16
        case address = 20
        case route = 24
        case neighbour = 28
        case rule = 32

        var headerBytes: Int { self == .link ? 16 : self == .address ? 8 : 12 }
    }

    /// A fixed header and its attributes.
    struct Message {
        var header: [UInt8]
        var attributes = NetlinkAttributes()

        var bytes: [UInt8] { header + attributes.bytes }
        func number(at offset: Int) -> UInt32 { UInt32(native: header.dropFirst(offset)) }
        func address(_ type: UInt16) -> IPAddress? { attributes[type].flatMap(IPAddress.init(bytes:)) }
    }

    func list(
        _ object: Object,
        _ question: Message,
        flags: NetlinkSocket.Flags = .dump
    ) throws(SystemError) -> [Message] {
        var question = question
        let length = object.headerBytes
        question.header += repeatElement(0, count: length - question.header.count)
        do throws(SystemError) {
            return try NetlinkSocket(.route)
                .request(
                    object.rawValue + 2,
                    flags: flags,
                    body: question.bytes,
                    doing: "read the kernel's \(object) table"
                )
                .map { Message(header: Array($0.prefix(length)), attributes: .init(parsing: $0.dropFirst(length))) }
        } catch {
            guard error.isAbsent else { throw error }
            return []
        }
    }

    /// Makes, then removes, so that no packet finds nothing; goes on after a failure and throws the first.
    func change(
        _ object: Object,
        _ flags: NetlinkSocket.Flags,
        making: [(name: String, message: Message)],
        removing: [(name: String, message: Message)] = []
    ) throws(SystemError) {
        guard !making.isEmpty || !removing.isEmpty else { return }
        let socket = try NetlinkSocket(.route)
        let hasIPv6 = FileSystem.exists("/proc/sys/net/ipv6")
        var failure: SystemError?
        for (name, message) in making where hasIPv6 || message.header[0] != AF_INET6 {
            do { try socket.request(object.rawValue, flags: flags, body: message.bytes, doing: "make \(name)") } catch {
                failure = failure ?? error
            }
        }
        for (name, message) in removing {
            do { try socket.request(object.rawValue + 1, body: message.bytes, doing: "remove \(name)") } catch {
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

    private enum IFLA {
        static let address: UInt16 = 1, name: UInt16 = 3, mtu: UInt16 = 4, parent: UInt16 = 5, info: UInt16 = 18
        static let alias: UInt16 = 20, group: UInt16 = 27, kind: UInt16 = 1, data: UInt16 = 2
        static let vxlanID: UInt16 = 1, local: UInt16 = 4, learning: UInt16 = 7, port: UInt16 = 15, local6: UInt16 = 17
    }

    package func links() throws(SystemError) -> [KernelLink] { try list(.link, Message(header: [])).map(Self.link) }

    package func link(_ name: String) throws(SystemError) -> KernelLink? {
        try list(.link, Self.naming(name), flags: []).first.map(Self.link)
    }

    static func naming(_ name: String) -> Message {
        var message = Message(header: [UInt8](repeating: 0, count: 16))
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
                IPAddress(bytes: data[IFLA.local] ?? data[IFLA.local6] ?? []).map {
                    .vxlan(local: $0, port: UInt16(bigEndian: data.integer(IFLA.port) ?? 0))
                }
            default: nil
            }
        return KernelLink(
            name: all.text(IFLA.name) ?? "",
            index: message.number(at: 4),
            kind: kind,
            hardwareAddress: all[IFLA.address] ?? [],
            isOurs: all[IFLA.group] == mark.native,
            isUp: message.header[8] & 1 == 1,
            mtu: all.integer(IFLA.mtu) ?? 0,
            alias: all.text(IFLA.alias)
        )
    }

    package func addLink(_ name: String, _ kind: LinkKind, hardwareAddress: [UInt8]?) throws(SystemError) {
        var message = Self.naming(name)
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
            data.add(IFLA.vxlanID, Self.mark)
            data.add(local.isIPv6 ? IFLA.local6 : IFLA.local, local.bytes)
            data.add(IFLA.learning, UInt8(0))
            data.add(IFLA.port, port.bigEndian)
        }
        message.attributes.nest(IFLA.info) {
            $0.add(IFLA.kind, module)
            if !data.all.isEmpty { $0.nest(IFLA.data) { $0 = data } }
        }
        do { try change(.link, .create, making: [("the interface \(name)", message)]) } catch {
            let remedy = error.code == EOPNOTSUPP ? "Load the kernel's module (`modprobe \(module)`)." : nil
            throw SystemError(error.operation, "", code: error.code, remedy: remedy)
        }
    }

    package func raiseLink(_ name: String, mtu: Int, alias: String?) throws(SystemError) {
        var message = Self.naming(name)
        // IFF_UP, among the flags and among those that change.
        message.header[8] = 1
        message.header[12] = 1
        message.attributes.add(IFLA.group, Self.mark)
        message.attributes.add(IFLA.mtu, UInt32(mtu))
        if let alias { message.attributes.add(IFLA.alias, alias) }
        try change(.link, [], making: [("the interface \(name) work", message)])
    }

    package func removeLink(_ name: String) throws(SystemError) {
        guard try link(name)?.isOurs == true else { return }
        try change(.link, [], making: [], removing: [("the interface \(name)", Self.naming(name))])
    }

    // MARK: Addresses

    private enum IFA {
        static let address: UInt16 = 1, local: UInt16 = 2, lifetimes: UInt16 = 6, flags: UInt16 = 8
        static let noDAD: UInt32 = 0x02, deprecated: UInt8 = 0x20, noPrefixRoute: UInt32 = 0x200
    }

    package func setAddresses(_ addresses: [IPAddress], on link: String) throws(SystemError) {
        try set(addresses, on: link, movingFor: nil)
    }

    package func movingAddresses(on link: String) throws(SystemError) -> [IPAddress] {
        try addresses(of: index(link), moving: true)
    }

    package func setMovingAddresses(_ addresses: [IPAddress], on link: String, lifetime: Duration?) throws(SystemError)
    {
        try set(addresses, on: link, movingFor: lifetime.map { UInt32($0.components.seconds) } ?? .max)
    }

    /// Those that move are deprecated from the start, which tells them apart and keeps them from being chosen to send.
    private func addresses(of index: UInt32, moving: Bool) throws(SystemError) -> [IPAddress] {
        try list(.address, Message(header: [0, 0, 0, 0] + index.native)).compactMap { message in
            guard message.number(at: 4) == index, (message.header[2] & IFA.deprecated != 0) == moving,
                let address = message.address(IFA.address), message.header[1] == address.bytes.count * 8
            else { return nil }
            return address
        }
    }

    private func set(_ wanted: [IPAddress], on link: String, movingFor seconds: UInt32?) throws(SystemError) {
        let index = try index(link)
        let found = try addresses(of: index, moving: seconds != nil)
        func message(_ address: IPAddress) -> (String, Message) {
            var message = Message(header: [address.family, UInt8(address.bytes.count * 8), 0, 0] + index.native)
            message.attributes.add(IFA.local, address.bytes)
            message.attributes.add(IFA.flags, IFA.noDAD | IFA.noPrefixRoute)
            if let seconds { message.attributes.add(IFA.lifetimes, [0, seconds, 0, 0].flatMap(\.native)) }
            return ("the address \(address) on \(link)", message)
        }
        try change(
            .address,
            .replace,
            making: wanted.filter { seconds != nil || !found.contains($0) }.map(message),
            removing: found.filter { !wanted.contains($0) }.map(message)
        )
    }

    // MARK: Settings and frames

    package func setting(_ path: String) -> String? { try? FileSystem.readLine("/proc/sys/net/" + path) }

    package func set(_ path: String, to value: String) throws(SystemError) {
        if let found = setting(path), found != value { try FileSystem.writeValue(value, to: "/proc/sys/net/" + path) }
    }

    package func frames(ofType type: UInt16) throws(SystemError) -> any FramePort { try PacketSocket(type) }
}

extension IPAddress {
    var family: UInt8 { UInt8(isIPv6 ? AF_INET6 : AF_INET) }
}
