package import SubsystemCore
package import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
import Methods
import Peers
package import Replication
import SwiftProtobuf
import TLS
import Transport

extension Subsystem {
    /// Answers `godwit site firewall` and `godwit site vpn`.
    package static func networkPolicy(replica: Replica, now: @escaping @Sendable () -> Timestamp) -> Subsystem {
        let policy = NetworkPolicyEndpoint(replica: replica, now: now)
        return Subsystem(
            "perimeter",
            routes: [
                Route(.siteRuleAdd, policy.addRule), Route(.siteRuleRemove, policy.removeRule),
                Route(.siteRuleList) { _, _ in await policy.rules() },
                Route(.guestAdd, policy.addVPNClient), Route(.guestRemove, policy.removeVPNClient),
                Route(.guestList) { _, _ in await policy.listVPNClients() }, NameLookup.route(replica),
            ],
            controllers: [VPNClientExpiryController()]
        )
    }
}

/// Removes expired VPN clients from the state; gateways already refuse a client from the moment it expires.
struct VPNClientExpiryController: LeaderController {
    let name = "guests"

    func steps(_ view: LeaderView) -> [LeaderStep] {
        view.state.networkPolicy.guests.contains { $0.isExpired(at: view.now) }
            ? [.propose(.networkPolicy(.expireVPNClients(time: view.now)))] : []
    }
}

/// Handles requests for firewall rules and VPN clients.
///
/// In the API and the stored state, a VPN client is called a guest, and a gateway's VPN endpoint an entrance.
private struct NetworkPolicyEndpoint: Sendable {
    let replica: Replica
    let now: @Sendable () -> Timestamp

    private static let alreadyRemoved = RPCFailure(
        .conflict,
        "it was added, but has already been removed; add it again"
    )

    func addRule(_ request: WireSiteRule, _ call: RPCCall) async throws -> WireSiteRule {
        func read<Value: LosslessStringConvertible>(_ text: String, _ forms: String) throws -> Value {
            guard let value = Value(text) else {
                throw RPCFailure(.invalid, "'\(text.prefix(80))' is not understood; write \(forms)")
            }
            return value
        }
        let state = await replica.state
        func party(_ text: String) throws -> FirewallRule.Party {
            guard case let name = String(text.dropFirst(4)), text.hasPrefix("job:"), isDNSLabel(name) else {
                return try read(
                    text,
                    "containers, vpn, names, site:NAME, vpn:NAME, account:NAME, job:USER/NAME or a network"
                )
            }
            guard let job = try state.liveJob(named: name, for: state.visibility(for: .present)) else {
                throw RPCFailure(.notFound, "there is no job '\(name)' yet; name its owner: job:USER/\(name)")
            }
            return .job(name, of: job.submitter)
        }
        let ports = request.ports.prefix(NetworkPolicy.limits.ports + 1)
        let rule = try FirewallRule(
            from: party(request.from),
            to: party(request.to),
            ports: ports.map { try read($0, "a port as 443, 5000-5009/udp or ping") },
            denies: request.denies
        )
        for case .network(let prefix) in [rule.from, rule.to] {
            guard let settings = state.network.settings, IPPrefix(settings.stableAddressBlock).contains(prefix),
                prefix != IPPrefix(IPAddress(settings.gateway))
            else { continue }
            throw RPCFailure(
                .invalid,
                "\(prefix) holds stable addresses of services, and rules apply to their instances; write job:USER/NAME"
            )
        }
        try await propose(.addSiteRule(rule, by: user(call), time: now()))
        guard let added = await replica.state.networkPolicy.rules.first(where: { $0.summary == rule.summary }) else {
            throw Self.alreadyRemoved
        }
        return wire(added)
    }

    func removeRule(_ request: WireSiteRule, _ call: RPCCall) async throws -> WireSiteRuleListReply {
        try await propose(.removeSiteRule(number: Int(request.number), by: user(call), time: now()))
        return await rules()
    }

    func rules() async -> WireSiteRuleListReply {
        let viewer = await replica.visibility
        let rules = await replica.state.networkPolicy.rules.filter { rule in
            [rule.from, rule.to].allSatisfy {
                if case .job(_, let owner) = $0 { viewer.includes(owner: owner) } else { true }
            }
        }
        return .with { $0.rules = rules.map(wire) }
    }

    func addVPNClient(_ request: WireGuest, _ call: RPCCall) async throws -> WireGuestAddReply {
        // The limit is in the year 2198, well before a timestamp overflows.
        guard (0..<7.2e9).contains(request.untilUnixSeconds) else {
            throw RPCFailure(.invalid, "that date is too far away; use --until never")
        }
        var state = await replica.state
        let candidates = state.networkMembers.filter { $0.isGateway && $0.isLive && !$0.isDraining }.compactMap {
            state.networkPolicy.vpnEndpoint(at: $0.node)
        }
        let chosen = request.gateway.isEmpty ? (candidates.first(where: \.isPublic) ?? candidates.first)?.node : nil
        try await propose(
            .addGuest(
                name: request.name,
                key: Array(request.publicKey.prefix(33)),
                gateway: chosen ?? NodeID(rawValue: request.gateway),
                until: request.untilUnixSeconds > 0 ? Timestamp(seconds: request.untilUnixSeconds) : nil,
                by: user(call),
                time: now()
            )
        )
        state = await replica.state
        guard let guest = state.networkPolicy.guests.first(where: { $0.name == request.name }),
            let plan = state.networkPlan(of: guest.entrance.node)
        else { throw Self.alreadyRemoved }
        let entrance = guest.entrance
        return .with {
            $0.guest = wire(guest, in: state)
            $0.gatewayKey = Data(entrance.key)
            $0.endpoint =
                (entrance.address.isIPv6 ? "[\(entrance.address)]" : "\(entrance.address)") + ":\(entrance.port)"
            $0.endpointIsPrivate = !entrance.isPublic
            $0.networks = (plan.containerNetworks + plan.sites.flatMap(\.lans)).map(\.description)
            $0.nameServer = "\(plan.settings.gateway)"
            $0.mtu = UInt32(plan.settings.mtu)
        }
    }

    func removeVPNClient(_ request: WireGuest, _ call: RPCCall) async throws -> WireGuestListReply {
        try await propose(.removeGuest(name: request.name, by: user(call), time: now()))
        return await listVPNClients()
    }

    func listVPNClients() async -> WireGuestListReply {
        let state = await replica.state
        return .with { $0.guests = state.networkPolicy.guests.map { wire($0, in: state) } }
    }

    private func user(_ call: RPCCall) -> UserID { UserID(rawValue: call.peer.commonName) }

    private func propose(_ command: NetworkPolicyCommand) async throws {
        if let refusal = try await replica.propose(.networkPolicy(command)).refusal { throw RPCFailure(refusal) }
    }

    private func wire(_ rule: FirewallRule) -> WireSiteRule {
        .with {
            $0.number = UInt32(clamping: rule.number)
            $0.from = "\(rule.from)"
            $0.to = "\(rule.to)"
            $0.ports = rule.ports.map(\.description)
            $0.denies = rule.denies
        }
    }

    private func wire(_ guest: VPNClient, in state: ClusterState) -> WireGuest {
        let gateway = guest.entrance.node
        return .with {
            $0.name = guest.name
            $0.publicKey = Data(guest.key)
            $0.gateway = gateway.rawValue
            $0.untilUnixSeconds = guest.until?.seconds ?? 0
            $0.addresses = state.network.settings?.dualStack(guest.address).map(\.description) ?? []
            if state.network.attachment(of: gateway) == nil
                || state.networkPolicy.vpnEndpoint(at: gateway)?.key != guest.entrance.key
            {
                $0.problem =
                    "its gateway has left, changed its role or has a new key: remove the VPN client and add it again"
            } else if state.node(gateway)?.state.isLive == false {
                $0.problem = "its gateway is lost"
            }
        }
    }
}
