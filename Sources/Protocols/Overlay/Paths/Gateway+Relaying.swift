import ClusterModel

// Relays WireGuard tunnels through intermediate gateways. The receiving end of a tunnel sends a forwarding request (a
// claim) along its chosen path. Each gateway on the path stores the claim as a grant, and forwards the tunnel's packets
// to the gateway from which the claim came. An older claim never replaces a newer one, so packets cannot loop.

extension Gateway {
    /// An accepted request (claim) to forward a tunnel's packets, which expires unless it is renewed.
    struct Grant {
        let claim: PathMessage.Claim
        /// The gateway that sent the claim, which is the next hop for the tunnel's packets.
        let nextHop: NodeID
        let expiresAt: Duration
    }

    private static let grantLimit = 65_536
    /// How long a grant lasts unless it is renewed.
    ///
    /// This exceeds the lifetime of any datagram, so a delayed older claim cannot arrive after the grant for a newer
    /// claim has expired.
    private static let grantLifetime = Duration.seconds(20)

    mutating func send(_ message: PathMessage, to other: NodeID) {
        if let hop = hop(to: other) { effects.append(.send(message, to: other, over: hop)) }
    }

    private func hop(to other: NodeID) -> Hop? { peerIndices[other].flatMap { peers[$0].link.hop } }

    mutating func handleRelayMessage(_ message: PathMessage, from sender: NodeID, now: Duration) {
        switch message {
        case .probe: break
        case .claim(let claim): grant(claim, from: sender, now: now)
        case .granted(let claim):
            guard forwardReply(message, along: claim.path, from: sender), var tunnel = tunnels[claim.tunnel],
                tunnel.version == claim.version
            else { return }
            tunnel.handshake = nil
            tunnel.claimCount = 0
            tunnel.nextClaimAt = now + Self.grantLifetime / 4
            tunnels[claim.tunnel] = tunnel
        case .trace(let id, let number, let path):
            guard path.last == sender, !path.contains(node) else { return }
            send(.traced(number: number, path: path + [node]), to: sender)
            if let next = grants[id.reversed]?.nextHop {
                send(.trace(id, number: number, path: path + [node]), to: next)
            }
        case .traced(let number, let path):
            if forwardReply(message, along: path, from: sender) { effects.append(.traced(number: number, path: path)) }
        }
    }

    /// Forwards a reply towards the start of its path, and returns true if this gateway is the start.
    private mutating func forwardReply(_ message: PathMessage, along path: [NodeID], from sender: NodeID) -> Bool {
        guard let position = path.dropLast().firstIndex(of: node), path[position + 1] == sender else { return false }
        if position > 0 { send(message, to: path[position - 1]) }
        return position == 0
    }

    private mutating func grant(_ claim: PathMessage.Claim, from sender: NodeID, now: Duration) {
        let id = claim.tunnel
        let path = claim.path
        let old = grants[claim.tunnel]
        guard let position = path.dropFirst().firstIndex(of: node), path[position - 1] == sender,
            let hop = hop(to: sender),
            path.first == id.near.node, path.last == id.far.node,
            path.allSatisfy({ $0 == node || peerIndices[$0] != nil }),
            old != nil || grants.count < Self.grantLimit, claim.indices.allSatisfy({ indexOwners[$0] ?? id == id })
        else { return }
        // Ignore older claims. This prevents forwarding loops, because the next hop then always has a newer claim than
        // this gateway, or received the same claim earlier.
        guard claim.version >= old?.claim.version ?? 0 else { return }
        grants[id] = Grant(claim: claim, nextHop: sender, expiresAt: now + Self.grantLifetime)
        if old?.claim.version != claim.version {
            replaceForwardingRules(claim.indices, of: id, .forward(hop), for: old?.claim.indices)
        }
        guard id.far.node == node else { return send(.claim(claim), to: path[position + 1]) }
        if old?.claim.path != path { routeUpdateAt = .zero }
        // If this end does not know the tunnel's key yet, do not answer, so that the sender repeats the claim.
        guard
            let isNew = tunnels[id.reversed]?.receiveHandshake(claim.handshake, winsTies: node < id.near.node, now: now)
        else {
            return
        }
        if isNew { effects.append(.deliver(claim.handshake, id.reversed)) }
        send(.granted(.init(tunnel: id, version: claim.version, path: path)), to: sender)
    }

    /// Replaces the forwarding rules for a tunnel's `old` WireGuard receiver indices with rules for `indices`.
    mutating func replaceForwardingRules(
        _ indices: [UInt32],
        of id: TunnelID,
        _ steering: ForwardingRule?,
        for old: [UInt32]?
    ) {
        for index in old ?? [] where !indices.contains(index) && indexOwners[index] == id {
            indexOwners[index] = nil
            effects.append(.setForwardingRule(index, nil))
        }
        for index in indices {
            indexOwners[index] = id
            effects.append(.setForwardingRule(index, steering))
        }
    }

    mutating func removeGrants(where shouldRemove: (Grant) -> Bool) {
        let removedClaims = grants.values.filter(shouldRemove).map(\.claim)
        for claim in removedClaims.sorted(by: { $0.indices.lexicographicallyPrecedes($1.indices) }) {
            grants[claim.tunnel] = nil
            replaceForwardingRules([], of: claim.tunnel, nil, for: claim.indices)
        }
    }
}
