import ClusterModel
internal import Glibc
package import LinuxSystem

extension SystemNetwork {
    // MARK: Routes

    /// Returns the IPv4 and IPv6 routes of the main table.
    package func machineRoutes() throws(SystemError) -> [KernelRoute] { try routes(in: RTA.mainTable) { _ in true } }

    /// Lists the routes of a table, except default routes.
    private func routes(in table: UInt32, where isIncluded: (Message) -> Bool) throws(SystemError) -> [KernelRoute] {
        var query = Message(header: [])
        query.attributes.add(RTA.table, table)
        var names: [UInt32: String] = [:]
        return try list(.route, query).compactMap { message in
            guard message.attributes[RTA.table] == table.nativeBytes, isIncluded(message),
                let address = message.address(RTA.destination)
            else { return nil }
            let index: UInt32 = message.attributes.integer(RTA.device) ?? 0
            if names[index] == nil { names[index] = Self.name(ofLink: index) }
            return KernelRoute(
                IPPrefix(address, length: Int(message.header[RTM.destinationLengthOffset])),
                via: message.address(RTA.via),
                device: message.header[RTM.typeOffset] == RTA.unicast ? names[index] : nil,
                source: message.address(RTA.source)
            )
        }
    }

    private static func name(ofLink index: UInt32) -> String? {
        var name = [CChar](repeating: 0, count: Int(IF_NAMESIZE))
        guard unsafe if_indextoname(index, &name) != nil else { return nil }
        return String(decoding: name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }

    /// Sets one owner's routes, replacing each changed route atomically.
    package func setRoutes(_ desired: [KernelRoute], of owner: RouteOwner) throws(SystemError) {
        let existing = Set(
            try routes(in: Self.mark) {
                $0.header[RTM.protocolOffset] == Self.routingProtocol
                    && $0.attributes[RTA.metric] == owner.rawValue.nativeBytes
            }
        )
        func message(_ route: KernelRoute) -> (String, Message) {
            let prefix = route.prefix
            let type =
                route.device != nil ? RTA.unicast : prefix == IPPrefix(prefix.address) ? RTA.blackhole : RTA.unreachable
            let flags = route.via == nil ? 0 : RTA.onLink
            var message = Message(
                header: [
                    prefix.address.family, UInt8(prefix.length), 0, 0, 0, Self.routingProtocol, 0, type, flags, 0, 0, 0,
                ]
            )
            message.attributes.add(RTA.destination, prefix.address.bytes)
            message.attributes.add(RTA.table, Self.mark)
            message.attributes.add(RTA.metric, owner.rawValue)
            // If the interface is missing, use an invalid index, so that the kernel rejects only this route.
            if let device = route.device { message.attributes.add(RTA.device, (try? index(device)) ?? .max >> 1) }
            if let via = route.via { message.attributes.add(RTA.via, via.bytes) }
            if let source = route.source { message.attributes.add(RTA.source, source.bytes) }
            return ("the route to \(prefix)", message)
        }
        let prefixes = Set(desired.map(\.prefix))
        try change(
            .route,
            .replace,
            adding: desired.filter { !existing.contains($0) }.map(message),
            removing: existing.filter { !prefixes.contains($0.prefix) }.map(message)
        )
    }

    // MARK: Rules

    /// Sets the routing rules; `except` rules take precedence over all other rules.
    package func setRules(_ desired: Set<KernelRule>) throws(SystemError) {
        let existing = try list(.rule, Message(header: [])).filter {
            $0.attributes[FRA.routingProtocol] == [Self.routingProtocol]
        }.map(
            Self.rule
        )
        try change(
            .rule,
            .append,
            adding: desired.subtracting(existing).map(Self.message),
            removing: existing.filter { !desired.contains($0) }.map(Self.message)
        )
    }

    private static func rule(_ message: Message) -> KernelRule {
        if let address = message.address(FRA.from) {
            return .from(IPPrefix(address, length: Int(message.header[RTM.sourceLengthOffset])))
        }
        guard let address = message.address(FRA.to) else {
            return .forwarded(isIPv6: message.header[RTM.familyOffset] == AF_INET6)
        }
        let prefix = IPPrefix(address, length: Int(message.header[RTM.destinationLengthOffset]))
        return message.attributes[RTA.table] == mark.nativeBytes ? .to(prefix) : .except(prefix)
    }

    private static func message(_ rule: KernelRule) -> (String, Message) {
        var message = Message(header: [0, 0, 0, 0, 0, 0, 0, FRA.lookUp, 0, 0, 0, 0])
        switch rule {
        case .to(let prefix), .except(let prefix):
            message.header[RTM.familyOffset] = prefix.address.family
            message.header[RTM.destinationLengthOffset] = UInt8(prefix.length)
            message.attributes.add(FRA.to, prefix.address.bytes)
        case .from(let prefix):
            message.header[RTM.familyOffset] = prefix.address.family
            message.header[RTM.sourceLengthOffset] = UInt8(prefix.length)
            message.attributes.add(FRA.from, prefix.address.bytes)
        case .forwarded(let isIPv6):
            message.header[RTM.familyOffset] = UInt8(isIPv6 ? AF_INET6 : AF_INET)
            message.header[RTM.flagsOffset] = FRA.invert
            message.attributes.add(FRA.inputInterface, "lo")
        }
        let (priority, table) = if case .except = rule { (mark - 1, RTA.mainTable) } else { (mark, mark) }
        message.attributes.add(FRA.priority, priority)
        message.attributes.add(RTA.table, table)
        message.attributes.add(FRA.routingProtocol, routingProtocol)
        return ("the routing rule \(rule)", message)
    }

    // MARK: Neighbours

    /// Sets the static neighbours, and keeps those that the kernel has learned.
    package func setNeighbours(_ neighbours: Set<Neighbour>, on link: String) throws(SystemError) {
        try set(neighbours, on: link, areVXLANEndpoints: false)
    }

    /// Sets the forwarding entries of a VXLAN, which `bridge fdb` shows.
    package func setVXLANEndpoints(_ remotes: Set<Neighbour>, on link: String) throws(SystemError) {
        try set(remotes, on: link, areVXLANEndpoints: true)
    }

    private func set(_ desired: Set<Neighbour>, on link: String, areVXLANEndpoints: Bool) throws(SystemError) {
        let index = try index(link)
        var existing: Set<Neighbour> = []
        for message in try list(
            .neighbour,
            Message(header: areVXLANEndpoints ? [UInt8(AF_BRIDGE), 0, 0, 0] + index.nativeBytes : [])
        ) {
            guard message.number(at: NDA.indexOffset) == index, message.header[NDA.stateOffset] & NDA.permanent != 0,
                let address = message.address(NDA.address), let hardware = message.attributes[NDA.hardwareAddress]
            else { continue }
            existing.insert(Neighbour(address, hardware))
        }
        func message(_ neighbour: Neighbour) -> (String, Message) {
            let (family, flags) = areVXLANEndpoints ? (UInt8(AF_BRIDGE), NDA.selfFlag) : (neighbour.address.family, 0)
            var message = Message(header: [family, 0, 0, 0] + index.nativeBytes + [NDA.permanent, 0, flags, 0])
            message.attributes.add(NDA.address, neighbour.address.bytes)
            message.attributes.add(NDA.hardwareAddress, neighbour.hardwareAddress)
            return ("the neighbour \(neighbour.address) on \(link)", message)
        }
        // Remove stale entries first. The kernel identifies an entry by only one of its two addresses (IP or MAC), so a
        // later removal could delete the entry's replacement.
        try change(.neighbour, [], adding: [], removing: existing.subtracting(desired).map(message))
        try change(
            .neighbour,
            areVXLANEndpoints ? .append : .replace,
            adding: desired.subtracting(existing).map(message)
        )
    }
}
