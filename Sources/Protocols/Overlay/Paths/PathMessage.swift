package import ClusterModel

/// A WireGuard session between two keys of two gateways, as one of them sees it.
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

    /// As the other end sees it.
    package var reversed: Self { Self(near: far, far: near) }
}

extension TunnelID.End {
    /// Names a public key.
    package init(_ node: NodeID, _ key: [UInt8]) {
        self.init(node: node, key: key.prefix(8).reduce(0) { $0 << 8 | UInt64($1) })
    }
}

/// What a gateway tells all others, signed with its certificate.
package struct GatewayAdvert: Sendable, Equatable {
    /// A link that works in both directions.
    package struct Link: Sendable, Equatable {
        package var node: NodeID
        /// Its round trip.
        package var microseconds: UInt32
        /// The loss rate of the other end's probes.
        package var lostPerMille: UInt16
        /// Where the other end is heard from: behind NAT, a third gateway may get through there too.
        package var endpoint: UDPEndpoint
    }

    /// The public half of the key that seals its messages; new with each start.
    package var probeKey: [UInt8]
    /// Its tunnel port.
    package var port: UInt16
    /// Where it may be reached.
    package var endpoints: [UDPEndpoint] = []
    /// Its public keys of WireGuard; two while the first is being replaced.
    package var keys: [[UInt8]] = []
    /// Whether packets should pass it only where nothing else leads.
    package var isDraining = false
    package var links: [Link] = []

    package init(probeKey: [UInt8], port: UInt16) {
        self.probeKey = probeKey
        self.port = port
    }
}

/// What the two ends of a link tell each other.
///
/// Each path begins at the gateway that asks.
package enum PathMessage: Sendable, Equatable {
    /// Measures a link.
    package struct Probe: Sendable, Equatable {
        var number: UInt32
        var periodMilliseconds: UInt8
        /// Nanoseconds on the sender's clock.
        var sent: UInt64
        /// The last `sent` that arrived, plus the time since; 0 when the sender does not hear the other.
        var echo: UInt64
    }

    /// Asks each gateway on a path to forward WireGuard packets with these receiver indices back along it.
    package struct Claim: Sendable, Equatable {
        var tunnel: TunnelID
        var version: UInt64
        var path: [NodeID]
        var indices: [UInt32] = []
        /// A message of WireGuard for the far end, or nothing.
        var handshake: [UInt8] = []
    }

    case probe(Probe)
    case claim(Claim)
    /// The claim has arrived at the far end.
    case granted(Claim)
    /// Goes where the tunnel's packets go; `path` is where it has been.
    case trace(TunnelID, number: UInt64, path: [NodeID])
    /// The trace has come as far as the end of `path`.
    case traced(number: UInt64, path: [NodeID])
}
