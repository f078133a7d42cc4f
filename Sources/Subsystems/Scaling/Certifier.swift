import SubsystemCore
import ClusterModel
import ClusterState
import ControlMessages
import FoundationEssentials
import Logging
import Methods
import Peers
import Replication
import SwiftProtobuf
import TLS
import Transport

/// Gets the two certificates of a new machine: that of a newcomer, which it is started with, and then its node's.
///
/// The leader decides and an issuer signs, so the leader needs no key of an authority.
struct Certifier: Sendable {
    private let means: ScalingMeans

    init(_ means: ScalingMeans) { self.means = means }

    // MARK: On the leader

    /// The identity file for a machine that is to be started, with its private key.
    func newcomer(_ record: MachineRecord, of settings: ClassSettings) async throws -> String {
        guard let tls = means.tls else { return "" }
        let pending = try PendingCertificate(of: tls.bundle, for: identity(record, settings, isNewcomer: true))
        let answer = try await ask(pending.request, for: record, settings, isNewcomer: true)
        return try pending.completed(
            with: [UInt8](answer.certificates),
            trusting: tls.furtherAuthorities,
            revocations: tls.revocations,
            now: means.now()
        ).pem
    }

    /// Answers a newcomer, as often as it asks with the same key.
    func enrol(_ request: WireEnrolRequest, _ call: RPCCall) async throws -> WireCertifyReply {
        guard case .newcomer(_, _, let name, let token) = call.peer else {
            throw RPCFailure(.forbidden, "\(call.peer) is not a new machine")
        }
        let (pem, key): ([UInt8], String)
        pem = [UInt8](request.request)
        do { key = try publicKey(inRequest: pem) } catch { throw RPCFailure(.invalid, "\(error)") }
        // What is refused anyway stays out of the log.
        let command = Command.machine(.enrol(name, token: token, key: key, time: means.now()))
        guard await means.replica.isUpToDate() else { throw RPCFailure(.unavailable, "no leader has a quorum") }
        var trial = await means.replica.state
        let isKnown = trial.machines[name]?.key == key
        if let refusal = trial.apply(command).refusal { throw refusal }
        if !isKnown, let refusal = try await means.replica.propose(command).refusal { throw refusal }
        guard let record = trial.machines[name], let settings = trial.machines.settings(of: name) else {
            throw RPCFailure(.conflict, "the cluster does not expect machine \(name)")
        }
        return try await ask(pem, for: record, settings, isNewcomer: false)
    }

    private func ask(
        _ pem: [UInt8],
        for record: MachineRecord,
        _ settings: ClassSettings,
        isNewcomer: Bool
    ) async throws -> WireCertifyReply {
        let request = WireCertifyRequest.with {
            ($0.request, $0.machine, $0.token, $0.isNewcomer) = (
                Data(pem), record.name.rawValue, record.token, isNewcomer
            )
        }
        var failure = "no agent has an issuer"
        for issuer in await means.replica.state.issuers(for: settings).prefix(5) {
            do {
                if issuer == means.facts.node { return try await sign(request) }
                return try await means.link.call(.certify, request, on: issuer, timeout: .seconds(5))
            } catch {
                failure = "node \(issuer): \((error as? RPCFailure)?.message ?? "\(error)")"
            }
        }
        throw RPCFailure(.unavailable, "no certificate was issued for \(record.name) (\(failure))")
    }

    // MARK: On an agent with an issuer

    func answer(_ request: WireCertifyRequest, _ call: RPCCall) async throws -> WireCertifyReply {
        try await means.requireVoter(call)
        return try await sign(request)
    }

    /// Signs only what its own copy of the state waits for.
    private func sign(_ request: WireCertifyRequest) async throws -> WireCertifyReply {
        guard let folder = means.issuerFolder else {
            throw RPCFailure(.unimplemented, "it has no issuer (`identity.issuer` of its configuration)")
        }
        let (name, pem) = (NodeID(rawValue: request.machine), [UInt8](request.request))
        do {
            let key = try publicKey(inRequest: pem)
            let state = try await means.state { state in
                guard let record = state.machines[name] else { return false }
                return record.power == .booting && record.token == request.token
                    && (request.isNewcomer || record.key == key)
            }
            guard let record = state.machines[name], let settings = state.machines.settings(of: name) else {
                throw RPCFailure(.conflict, "no class has machine \(name)")
            }
            let identity = identity(record, settings, isNewcomer: request.isNewcomer)
            // What was issued up to the second in which the last machine of this name went is revoked.
            let revoked = state.revocation(of: .identity(identity.uri)).map { $0.time + .seconds(1) }
            let signed = try CertificateAuthority.load(from: folder).answer(
                pem,
                from: identity,
                now: max(means.now(), revoked ?? .epoch),
                lifetime: request.isNewcomer ? settings.effectiveBootLimit : settings.certificateLife
            )
            means.logger.notice(
                "certificate.issued",
                metadata: ["identity": "\(identity)", "serial": "\(signed.certificate.serial)"]
            )
            return .with { $0.certificates = Data(signed.pem) }
        } catch let error as TLSError {
            throw RPCFailure(.unavailable, error.message)
        }
    }

    private func identity(_ record: MachineRecord, _ settings: ClassSettings, isNewcomer: Bool) -> PeerIdentity {
        let cluster = means.facts.cluster
        return isNewcomer
            ? .newcomer(cluster: cluster, site: settings.site, node: record.name, token: record.token)
            : .node(cluster: cluster, site: settings.site, node: record.name, role: .worker)
    }
}

extension ScalingMeans {
    /// This agent's state, as soon as it has what a leader speaks of; a follower hears of that a moment later.
    func state(with isThere: (ClusterState) -> Bool) async throws -> ClusterState {
        for _ in 0..<150 {
            let state = await replica.state
            if isThere(state) { return state }
            try await Task.sleep(for: .milliseconds(20))
        }
        throw RPCFailure(.unavailable, "node \(facts.node) knows of no such machine start", wasNotBegun: true)
    }
}
