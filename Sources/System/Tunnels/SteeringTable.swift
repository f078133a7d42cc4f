import ClusterModel
internal import Glibc
package import LinuxSystem
package import Overlay

/// Has the kernel send WireGuard's data through one port, and on to the next gateway, by its receiver index.
///
/// nft(8) writes the rules once. Their maps change through netlink, which is quick enough for a failover.
package struct SteeringTable: Sendable {
    /// What happens to the packets with an index.
    package enum Target: Sendable, Equatable {
        case onward(Hop)
        /// They go to the interface with the port `listener`, which believes its peer to be at the port `sender`.
        case here(listener: UInt16, sender: UInt16)
    }

    private struct Element: Hashable {
        let set: String
        let key: [UInt8]
        var value: [UInt8]?
    }

    /// `NFT_MSG_*SETELEM` of linux/netfilter/nf_tables.h.
    private enum Verb: UInt16 { case add = 0xa0c, get, delete }

    /// The name of its ``FilterTable``.
    package static let name = "paths"
    /// In no table that somebody else has written anew.
    private static let witness = Element(set: "witness", key: [0, 1])

    private let socket: Socket
    private var targets: [UInt32: Target] = [:]
    private var listeners: Set<UInt16> = []
    private var hasFailed = true

    /// Changes nothing yet.
    package init() throws(SystemError) { socket = try Socket(AF_NETLINK, SOCK_RAW, protocol: 12) }

    /// The rules, with empty maps.
    ///
    /// They rewrite before the machine's own firewall on the way out and after it on the way in, so that sees only
    /// `port`. An interface believes its peers to be on this machine: packets that are routed to the loopback first
    /// have checksums that survive both rewriting and segmentation.
    package static func rules(port: UInt16) -> FilterTable {
        let data = "@th,64,32 0x04000000"
        let index = "@th,96,32"
        let guests = WireGuardNames.guestPort
        let onward = "ip daddr set \(index) map @address udp dport set \(index) map @port udp sport set \(port)"
        let source = "ip saddr set \(index) map @source"
        let body = """
            map address { typeof \(index) : ip daddr; }
            map source { typeof \(index) : ip daddr; }
            map port { typeof \(index) : udp dport; }
            map listener { typeof \(index) : udp dport; }
            map sender { typeof \(index) : udp dport; }
            set listeners { type inet_service; }
            set witness { type inet_service; }
            chain arriving { type filter hook prerouting priority raw
                udp dport \(port) \(data) fib daddr type local \(onward) notrack
            }
            chain relayed { type filter hook forward priority 200
                udp sport \(port) ct state untracked \(source)
            }
            chain received { type filter hook input priority 200
                udp dport \(port) \(data) udp dport set \(index) map @listener udp sport set \(index) map @sender \
            ip saddr set ip daddr accept
                udp dport \(port) @th,64,8 1-4 udp dport set \(guests) accept
                udp dport @listeners iif != lo drop
            }
            chain sent { type route hook output priority raw
                udp sport @listeners \(data) \(onward) \(source) ip frag-off set 0 accept
                udp sport @listeners \(data) drop
                udp sport @listeners ip daddr set 127.0.0.1 ip saddr set 127.0.0.1
                udp sport \(guests) udp sport set \(port)
            }
            chain leaving { type filter hook postrouting priority 200
                udp sport \(port) @th,64,32 { 0x04000000, 0x67770001 } oifname "\(WireGuardNames.tunnelPrefix)*" drop
            }
            """
        return FilterTable(name, body)
    }

    /// Whether the kernel has all that was set; if not, write the rules anew and call `fill`.
    package var isIntact: Bool { !hasFailed && code(of: Self.message(.get, Self.witness)) == 0 }

    /// Puts all that was set into empty maps.
    package mutating func fill() throws(SystemError) {
        hasFailed = false
        let all = targets.map(Self.elements) + [listeners.map(Self.element) + [Self.witness]]
        let code = commit(all.map { ([], $0) })
        guard code == 0 else { throw SystemError("fill the table godwit-\(Self.name) of", "nftables", code: code) }
    }

    /// Sets or removes targets.
    package mutating func steer(_ changes: [(index: UInt32, target: Target?)]) {
        var steps: [(old: [Element], new: [Element])] = []
        for (index, target) in changes where targets[index] != target {
            steps.append((Self.elements(index, exchange(&targets[index], with: target)), Self.elements(index, target)))
        }
        commit(steps)
    }

    /// Sets the ports of the interfaces between gateways.
    package mutating func setListeners(_ ports: Set<UInt16>) {
        guard ports != listeners else { return }
        commit([(exchange(&listeners, with: ports).map(Self.element), ports.map(Self.element))])
    }

    private static func element(_ listener: UInt16) -> Element {
        Element(set: "listeners", key: listener.bigEndian.native)
    }

    private static func elements(_ index: UInt32, _ target: Target?) -> [Element] {
        let values: [String: [UInt8]] =
            switch target {
            case nil: [:]
            case .here(let listener, let sender):
                ["listener": listener.bigEndian.native, "sender": sender.bigEndian.native]
            case .onward(let hop):
                [
                    "address": hop.endpoint.address.bytes, "port": hop.endpoint.port.bigEndian.native,
                    "source": hop.source.bytes,
                ]
            }
        return values.map { Element(set: $0.key, key: index.bigEndian.native, value: $0.value) }
    }

    /// Each step is within one transaction.
    @discardableResult
    private mutating func commit(_ steps: [(old: [Element], new: [Element])]) -> Int32 {
        for start in stride(from: 0, to: steps.count, by: 64) where !hasFailed {
            // NFNL_MSG_BATCH_BEGIN and NFNL_MSG_BATCH_END.
            var batch = Self.frame(16, [0, 0, 0, 10])
            for (old, new) in steps[start...].prefix(64) {
                for gone in old where !new.contains(gone) { batch += Self.message(.delete, gone) }
                for added in new where !old.contains(added) { batch += Self.message(.add, added) }
            }
            let code = code(of: batch + Self.frame(17, [0, 0, 0, 10]))
            hasFailed = code != 0
            if hasFailed { return code }
        }
        return 0
    }

    /// The kernel has done it when `send` returns, and has answered what failed with NLMSG_ERROR.
    private func code(of request: [UInt8]) -> Int32 {
        var code = socket.send(request, to: []) ? 0 : errno
        // The first read fails when there were more errors than room.
        while let answer = (socket.receive() ?? socket.receive())?.bytes {
            if UInt16(native: answer.dropFirst(4)) == 2 { code = -Int32(native: answer.dropFirst(16)) }
        }
        return code
    }

    private static func message(_ verb: Verb, _ element: Element) -> [UInt8] {
        var list = NetlinkAttributes()
        list.add(1, "godwit-\(name)")
        list.add(2, element.set)
        list.nest(3) { elements in
            elements.nest(1) { one in
                one.nest(1) { $0.add(1, element.key) }
                if verb == .add, let value = element.value { one.nest(2) { $0.add(1, value) } }
            }
        }
        return frame(verb.rawValue, [1, 0, 0, 0] + list.bytes)
    }

    private static func frame(_ type: UInt16, _ body: [UInt8]) -> [UInt8] {
        [UInt32(16 + body.count).native, type.native, [1, 0], 0.native, body].flatMap(\.self)
    }
}
