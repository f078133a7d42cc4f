package import ClusterModel

/// Identifies a WireGuard tunnel by the gateway and key at each end, from the viewpoint of the `near` gateway.
package struct TunnelID: Sendable, Hashable {
    /// A gateway with one of its keys.
    package struct End: Sendable, Hashable {
        package let node: NodeID
        /// The first eight bytes of the public key.
        package let key: UInt64
    }

    package let near: End
    package let far: End

    package init(near: End, far: End) {
        self.near = near
        self.far = far
    }

    /// The same tunnel as the other end sees it.
    package var reversed: Self { Self(near: far, far: near) }
}

extension TunnelID.End {
    /// Creates an end from a gateway's full public key.
    package init(_ node: NodeID, _ key: [UInt8]) {
        self.init(node: node, key: key.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
    }
}

/// A gateway's link-state advertisement, which it signs with its certificate and sends to all other gateways.
package struct GatewayAdvert: Sendable, Equatable {
    /// A link that works in both directions.
    package struct Link: Sendable, Equatable {
        package var node: NodeID
        /// The link's round-trip time.
        package var microseconds: UInt32
        /// The loss rate of the other end's probes.
        package var lostPerMille: UInt16
        /// The other end's observed source address, at which a third gateway may also reach it through NAT.
        package var endpoint: UDPEndpoint
    }

    /// The public key for encrypting the gateway's path messages, regenerated at each start.
    package var probeKey: [UInt8]
    /// The gateway's UDP tunnel port.
    package var port: UInt16
    /// The addresses at which the gateway may be reachable.
    package var endpoints: [UDPEndpoint] = []
    /// The gateway's WireGuard public keys.
    ///
    /// During a rotation there are two, with the old key first.
    package var keys: [[UInt8]] = []
    /// Whether packets should avoid this gateway unless there is no other path.
    package var isDraining = false
    package var links: [Link] = []

    package init(probeKey: [UInt8], port: UInt16) {
        self.probeKey = probeKey
        self.port = port
    }
}

/// A control message between the two gateways of a link.
///
/// Every `path` starts at the gateway that sent the original request.
package enum PathMessage: Sendable, Equatable {
    /// Measures a link.
    package struct Probe: Sendable, Equatable {
        var number: UInt32
        var periodMilliseconds: UInt8
        /// Nanoseconds on the sender's clock.
        var sent: UInt64
        /// The `sent` value of the last probe received, plus the time since it arrived; 0 if no probes are arriving.
        var echo: UInt64
    }

    /// Asks each gateway on a path to forward WireGuard packets with these receiver indices back along it.
    package struct Claim: Sendable, Equatable {
        var tunnel: TunnelID
        var version: UInt64
        var path: [NodeID]
        var indices: [UInt32] = []
        /// A WireGuard handshake message for the far end; empty if there is none.
        var handshake: [UInt8] = []
    }

    case probe(Probe)
    case claim(Claim)
    /// Confirms that a claim has reached the far end of its path.
    case granted(Claim)
    /// Follows the route of the tunnel's packets, recording the gateways visited in `path`.
    case trace(TunnelID, number: UInt64, path: [NodeID])
    /// The reply to a trace, sent by the last gateway in `path`.
    case traced(number: UInt64, path: [NodeID])
}
