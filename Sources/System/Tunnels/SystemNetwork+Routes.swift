import ClusterModel
internal import Glibc
package import LinuxSystem

extension SystemNetwork {
    // MARK: Routes

    private enum RTA {
        static let destination: UInt16 = 1, device: UInt16 = 4, via: UInt16 = 5, metric: UInt16 = 6
        static let source: UInt16 = 7, table: UInt16 = 15, mainTable: UInt32 = 254
        static let unicast: UInt8 = 1, blackhole: UInt8 = 6, unreachable: UInt8 = 7, onLink: UInt8 = 4
    }

    /// Of both families.
    package func machineRoutes() throws(SystemError) -> [KernelRoute] { try routes(in: RTA.mainTable) { _ in true } }

    /// Without default routes.
    private func routes(in table: UInt32, where counts: (Message) -> Bool) throws(SystemError) -> [KernelRoute] {
        var question = Message(header: [])
        question.attributes.add(RTA.table, table)
        var names: [UInt32: String] = [:]
        return try list(.route, question).compactMap { message in
            guard message.attributes[RTA.table] == table.native, counts(message),
                let address = message.address(RTA.destination)
            else { return nil }
            let index: UInt32 = message.attributes.integer(RTA.device) ?? 0
            if names[index] == nil { names[index] = Self.name(ofLink: index) }
            return KernelRoute(
                IPPrefix(address, length: Int(message.header[1])),
                via: message.address(RTA.via),
                device: message.header[7] == RTA.unicast ? names[index] : nil,
                source: message.address(RTA.source)
            )
        }
    }

    private static func name(ofLink index: UInt32) -> String? {
        var name = [CChar](repeating: 0, count: Int(IF_NAMESIZE))
        guard unsafe if_indextoname(index, &name) != nil else { return nil }
        return String(decoding: name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }

    /// A route that changes is replaced in one step.
    package func setRoutes(_ wanted: [KernelRoute], of owner: RouteOwner) throws(SystemError) {
        let found = Set(
            try routes(in: Self.mark) {
                $0.header[5] == Self.origin && $0.attributes[RTA.metric] == owner.rawValue.native
            }
        )
        func message(_ route: KernelRoute) -> (String, Message) {
            let prefix = route.prefix
            let type =
                route.device != nil ? RTA.unicast : prefix == IPPrefix(prefix.address) ? RTA.blackhole : RTA.unreachable
            let flags = route.via == nil ? 0 : RTA.onLink
            var message = Message(
                header: [prefix.address.family, UInt8(prefix.length), 0, 0, 0, Self.origin, 0, type, flags, 0, 0, 0]
            )
            message.attributes.add(RTA.destination, prefix.address.bytes)
            message.attributes.add(RTA.table, Self.mark)
            message.attributes.add(RTA.metric, owner.rawValue)
            // An interface that is gone gets a number that the kernel refuses.
            if let device = route.device { message.attributes.add(RTA.device, (try? index(device)) ?? .max >> 1) }
            if let via = route.via { message.attributes.add(RTA.via, via.bytes) }
            if let source = route.source { message.attributes.add(RTA.source, source.bytes) }
            return ("the route to \(prefix)", message)
        }
        let prefixes = Set(wanted.map(\.prefix))
        try change(
            .route,
            .replace,
            making: wanted.filter { !found.contains($0) }.map(message),
            removing: found.filter { !prefixes.contains($0.prefix) }.map(message)
        )
    }

    // MARK: Rules

    private enum FRA {
        static let to: UInt16 = 1, from: UInt16 = 2, input: UInt16 = 3, priority: UInt16 = 6, origin: UInt16 = 21
        static let lookUp: UInt8 = 1, invert: UInt8 = 2
    }

    /// Exceptions come one priority before the others.
    package func setRules(_ wanted: Set<KernelRule>) throws(SystemError) {
        let found = try list(.rule, Message(header: [])).filter { $0.attributes[FRA.origin] == [Self.origin] }.map(
            Self.rule
        )
        try change(
            .rule,
            .append,
            making: wanted.subtracting(found).map(Self.message),
            removing: found.filter { !wanted.contains($0) }.map(Self.message)
        )
    }

    private static func rule(_ message: Message) -> KernelRule {
        if let address = message.address(FRA.from) { return .from(IPPrefix(address, length: Int(message.header[2]))) }
        guard let address = message.address(FRA.to) else { return .forwarded(isIPv6: message.header[0] == AF_INET6) }
        let prefix = IPPrefix(address, length: Int(message.header[1]))
        return message.attributes[RTA.table] == mark.native ? .to(prefix) : .except(prefix)
    }

    private static func message(_ rule: KernelRule) -> (String, Message) {
        var message = Message(header: [0, 0, 0, 0, 0, 0, 0, FRA.lookUp, 0, 0, 0, 0])
        switch rule {
        case .to(let prefix), .except(let prefix):
            message.header[0] = prefix.address.family
            message.header[1] = UInt8(prefix.length)
            message.attributes.add(FRA.to, prefix.address.bytes)
        case .from(let prefix):
            message.header[0] = prefix.address.family
            message.header[2] = UInt8(prefix.length)
            message.attributes.add(FRA.from, prefix.address.bytes)
        case .forwarded(let isIPv6):
            message.header[0] = UInt8(isIPv6 ? AF_INET6 : AF_INET)
            message.header[8] = FRA.invert
            message.attributes.add(FRA.input, "lo")
        }
        let (priority, table) = if case .except = rule { (mark - 1, RTA.mainTable) } else { (mark, mark) }
        message.attributes.add(FRA.priority, priority)
        message.attributes.add(RTA.table, table)
        message.attributes.add(FRA.origin, origin)
        return ("the routing rule \(rule)", message)
    }

    // MARK: Neighbours

    private enum NDA {
        static let address: UInt16 = 1, hardwareAddress: UInt16 = 2, permanent: UInt8 = 0x80, own: UInt8 = 2
    }

    /// What the kernel has learned by itself stays.
    package func setNeighbours(_ neighbours: Set<Neighbour>, on link: String) throws(SystemError) {
        try set(neighbours, on: link, areRemotes: false)
    }

    /// As `bridge fdb` shows them.
    package func setRemotes(_ remotes: Set<Neighbour>, on link: String) throws(SystemError) {
        try set(remotes, on: link, areRemotes: true)
    }

    private func set(_ wanted: Set<Neighbour>, on link: String, areRemotes: Bool) throws(SystemError) {
        let index = try index(link)
        var found: Set<Neighbour> = []
        for message in try list(
            .neighbour,
            Message(header: areRemotes ? [UInt8(AF_BRIDGE), 0, 0, 0] + index.native : [])
        ) {
            guard message.number(at: 4) == index, message.header[8] & NDA.permanent != 0,
                let address = message.address(NDA.address), let hardware = message.attributes[NDA.hardwareAddress]
            else { continue }
            found.insert(Neighbour(address, hardware))
        }
        func message(_ neighbour: Neighbour) -> (String, Message) {
            let (family, flags) = areRemotes ? (UInt8(AF_BRIDGE), NDA.own) : (neighbour.address.family, 0)
            var message = Message(header: [family, 0, 0, 0] + index.native + [NDA.permanent, 0, flags, 0])
            message.attributes.add(NDA.address, neighbour.address.bytes)
            message.attributes.add(NDA.hardwareAddress, neighbour.hardwareAddress)
            return ("the neighbour \(neighbour.address) on \(link)", message)
        }
        // First, since the kernel knows an entry by one half of the pair.
        try change(.neighbour, [], making: [], removing: found.subtracting(wanted).map(message))
        try change(.neighbour, areRemotes ? .append : .replace, making: wanted.subtracting(found).map(message))
    }
}
