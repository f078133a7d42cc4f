import ClusterModel
internal import Glibc
package import LinuxSystem
package import Overlay

/// Multiplexes all WireGuard interfaces on one UDP port, and relays their packets, entirely in the kernel.
///
/// Every WireGuard data packet has a receiver index in clear text. nftables maps that index to a local interface or to
/// the next gateway, and rewrites addresses and ports. nft(8) writes the rules once, and the maps change through
/// netlink, which is fast enough for a failover. All entries of one index change in one transaction, so no packet sees
/// half of a change.
package struct SteeringTable: Sendable {
    /// The destination of the packets with one receiver index.
    package enum Target: Sendable, Equatable {
        case forward(Hop)
        /// The packets go to the local WireGuard interface on port `listener`, which expects its peer at port `sender`.
        case local(listener: UInt16, sender: UInt16)
    }

    private struct Element: Hashable {
        let set: String
        let key: [UInt8]
        var value: [UInt8]?
    }

    /// The name of this table's ``FilterTable``.
    package static let name = "paths"
    /// A sentinel element, whose absence shows that another program has recreated the table.
    private static let sentinel = Element(set: "witness", key: [0, 1])

    private let socket: Socket
    private var targets: [UInt32: Target] = [:]
    private var listeners: Set<UInt16> = []
    private var hasFailed = true

    /// Opens the netlink socket.
    package init() throws(SystemError) {
        socket = try Socket(AF_NETLINK, SOCK_RAW, protocol: NetlinkSocket.Family.netfilter.rawValue)
    }

    /// Returns the nftables rules, with empty maps.
    ///
    /// The rules rewrite outgoing packets before the host's own firewall sees them, and incoming packets afterwards, so
    /// the host's firewall sees only `port`. The peers of each WireGuard interface are configured with local endpoint
    /// addresses, so packets are first routed to the loopback interface. Such packets keep valid checksums through both
    /// rewriting and segmentation.
    package static func rules(port: UInt16) -> FilterTable {
        // After the UDP header come the message type, which is 4 for data, and the receiver index.
        let data = "@th,64,32 0x04000000"
        let index = "@th,96,32"
        let vpnPort = WireGuardNames.vpnClientPort
        let forwardAction = "ip daddr set \(index) map @address udp dport set \(index) map @port udp sport set \(port)"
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
                udp dport \(port) \(data) fib daddr type local \(forwardAction) notrack
            }
            chain relayed { type filter hook forward priority 200
                udp sport \(port) ct state untracked \(source)
            }
            chain received { type filter hook input priority 200
                udp dport \(port) \(data) udp dport set \(index) map @listener udp sport set \(index) map @sender \
            ip saddr set ip daddr accept
                udp dport \(port) @th,64,8 1-4 udp dport set \(vpnPort) accept
                udp dport @listeners iif != lo drop
            }
            chain sent { type route hook output priority raw
                udp sport @listeners \(data) \(forwardAction) \(source) ip frag-off set 0 accept
                udp sport @listeners \(data) drop
                udp sport @listeners ip daddr set 127.0.0.1 ip saddr set 127.0.0.1
                udp sport \(vpnPort) udp sport set \(port)
            }
            chain leaving { type filter hook postrouting priority 200
                udp sport \(port) @th,64,32 { 0x04000000, 0x67770001 } oifname "\(WireGuardNames.tunnelPrefix)*" drop
            }
            """
        return FilterTable(name, body)
    }

    /// Whether the kernel has all entries; if not, the caller writes the rules again and calls `fill`.
    package var isIntact: Bool { !hasFailed && sendRequest(Self.message(NFT.getElement, Self.sentinel)) == 0 }

    /// Writes all entries into empty maps.
    package mutating func fill() throws(SystemError) {
        hasFailed = false
        let all = targets.map(Self.elements) + [listeners.map(Self.element) + [Self.sentinel]]
        let code = commit(all.map { ([], $0) })
        guard code == 0 else { throw SystemError("fill the table godwit-\(Self.name) of", "nftables", code: code) }
    }

    /// Sets or removes targets.
    package mutating func setTargets(_ changes: [(index: UInt32, target: Target?)]) {
        var steps: [(old: [Element], new: [Element])] = []
        for (index, target) in changes where targets[index] != target {
            steps.append((Self.elements(index, exchange(&targets[index], with: target)), Self.elements(index, target)))
        }
        commit(steps)
    }

    /// Sets the listening ports of the WireGuard interfaces between gateways.
    package mutating func setListeners(_ ports: Set<UInt16>) {
        guard ports != listeners else { return }
        commit([(exchange(&listeners, with: ports).map(Self.element), ports.map(Self.element))])
    }

    private static func element(_ listener: UInt16) -> Element {
        Element(set: "listeners", key: listener.bigEndian.nativeBytes)
    }

    private static func elements(_ index: UInt32, _ target: Target?) -> [Element] {
        let values: [String: [UInt8]] =
            switch target {
            case nil: [:]
            case .local(let listener, let sender):
                ["listener": listener.bigEndian.nativeBytes, "sender": sender.bigEndian.nativeBytes]
            case .forward(let hop):
                [
                    "address": hop.endpoint.address.bytes, "port": hop.endpoint.port.bigEndian.nativeBytes,
                    "source": hop.source.bytes,
                ]
            }
        return values.map { Element(set: $0.key, key: index.bigEndian.nativeBytes, value: $0.value) }
    }

    /// Applies changes in batches, never splitting a step; returns 0 or an errno.
    @discardableResult
    private mutating func commit(_ steps: [(old: [Element], new: [Element])]) -> Int32 {
        for start in stride(from: 0, to: steps.count, by: 64) where !hasFailed {
            var batch = NetlinkSocket.message(NFT.batchBegin, body: [0, 0, 0, NFT.subsystem])
            for (old, new) in steps[start...].prefix(64) {
                for removed in old where !new.contains(removed) { batch += Self.message(NFT.deleteElement, removed) }
                for added in new where !old.contains(added) { batch += Self.message(NFT.addElement, added) }
            }
            let code = sendRequest(batch + NetlinkSocket.message(NFT.batchEnd, body: [0, 0, 0, NFT.subsystem]))
            hasFailed = code != 0
            if hasFailed { return code }
        }
        return 0
    }

    /// Sends a request and returns 0 or an errno; the kernel has processed it by the time `send` returns.
    private func sendRequest(_ request: [UInt8]) -> Int32 {
        var code = socket.send(request, to: []) ? 0 : errno
        // Try each read twice, because one read fails (ENOBUFS) after error replies have overflowed the receive buffer.
        while let response = (socket.receive() ?? socket.receive())?.bytes {
            if UInt16(native: response.dropFirst(NLMSG.typeOffset)) == NLMSG.error {
                code = -Int32(native: response.dropFirst(NLMSG.headerBytes))
            }
        }
        return code
    }

    private static func message(_ type: UInt16, _ element: Element) -> [UInt8] {
        var list = NetlinkAttributes()
        list.add(NFT.listTable, "godwit-\(name)")
        list.add(NFT.listSet, element.set)
        list.nest(NFT.listElements) { elements in
            elements.nest(NFT.element) { one in
                one.nest(NFT.elementKey) { $0.add(NFT.value, element.key) }
                if type == NFT.addElement, let value = element.value {
                    one.nest(NFT.elementData) { $0.add(NFT.value, value) }
                }
            }
        }
        return NetlinkSocket.message(type, body: [NFT.inet, 0, 0, 0] + list.bytes)
    }
}
