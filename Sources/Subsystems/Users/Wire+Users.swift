import ClusterModel
import ClusterState
import ControlMessages
import SwiftProtobuf
import Transport

extension UserKey {
    var wire: WireToken {
        .with { wire in
            wire.id = id
            wire.kind = kind.rawValue
            wire.name = name
            wire.user = user.rawValue
            wire.role = role.rawValue
            wire.createdUnixSeconds = created.seconds
            wire.expiresUnixSeconds = expires.seconds
            wire.isRenewable = isRenewable
        }
    }
}

extension [UserKey] {
    /// The keys as wire messages, oldest first.
    var wire: [WireToken] { sorted { ($0.created, $0.id) < ($1.created, $1.id) }.map(\.wire) }
}

extension LoginProvider {
    /// The public settings, which a client needs to log in.
    var client: WireLoginClient {
        .with { wire in
            wire.name = name
            wire.issuer = issuer
            wire.clientID = clientID
            wire.scopes = scopes
            wire.caPem = authorities ?? ""
            wire.redirectPort = UInt32(redirectPort)
            wire.allowsDeviceFlow = allowsDeviceFlow
            wire.usesUserinfo = usesUserinfo
            wire.usesRelay = clientSecret != nil
            wire.redirectsToLocalhost = redirectsToLocalhost
        }
    }

    var wire: WireLoginProvider {
        .with { wire in
            wire.client = client
            wire.clientSecret = clientSecret?.name ?? ""
            wire.clientSecretOwner = clientSecret?.owner.rawValue ?? ""
            wire.groupsClaim = groupsClaim
            wire.nameClaim = nameClaim
            wire.loginSeconds = loginLifetime.inSeconds
            wire.membershipSeconds = membershipLifetime.inSeconds
            wire.firstUid = unixUsers?.lowerBound ?? 0
            wire.lastUid = unixUsers?.upperBound ?? 0
            wire.uidClaim = uidClaim ?? ""
            wire.setupJob = setupJob?.text ?? ""
            wire.mappings = mappings.map(\.wire)
        }
    }
}

extension GroupMapping.Kind {
    fileprivate func accepts(_ value: String) -> Bool {
        guard self != .subject else { return !value.isEmpty }
        let parts = value.split(separator: "@", omittingEmptySubsequences: false)
        return parts.count == (self == .email ? 2 : 1) && parts.allSatisfy { !$0.isEmpty && !$0.hasPrefix(".") }
            && !value.contains { $0.isWhitespace || "*,".contains($0) }
    }
}

extension GroupMapping {
    init(_ wire: WireGroupMapping) throws {
        guard let role = UserRole(rawValue: wire.role) else {
            throw RPCFailure(.invalid, "the role of a group must be read, call, submit or admin")
        }
        guard (0...1e9).contains(wire.vcpus), wire.memoryBytes >= 0 else {
            throw RPCFailure(.invalid, "a quota must be 0 to 1000000000 vCPUs, and at least 0 bytes")
        }
        self.init(group: wire.group, role: role)
        if !wire.kind.isEmpty {
            guard let kind = Kind(rawValue: wire.kind), kind.accepts(wire.value) else {
                throw RPCFailure(
                    .invalid,
                    "write --email ada@example.org, --domain example.org or --subject ID, without wildcards"
                )
            }
            self.kind = kind
            group = kind.group(wire.value)
        }
        account = wire.account.isEmpty ? nil : AccountID(rawValue: wire.account)
        unixGroup = wire.hasUnixGroup ? wire.unixGroup : nil
        let limits = Quota(
            vcpus: wire.hasVcpus ? VCPUCount(wire.vcpus) : nil,
            memory: wire.hasMemoryBytes ? .bytes(wire.memoryBytes) : nil,
            gpus: wire.hasGpus ? Double(wire.gpus) : nil,
            jobs: wire.hasJobs ? Int(wire.jobs) : nil
        )
        quota = limits == Quota() ? nil : limits
    }

    var wire: WireGroupMapping {
        .with { wire in
            wire.group = group
            if let kind {
                wire.kind = kind.rawValue
                wire.value = String(group.dropFirst(kind.group("").count))
            }
            wire.role = role.rawValue
            wire.account = account?.rawValue ?? ""
            if let unixGroup { wire.unixGroup = unixGroup }
            if let vcpus = quota?.vcpus { wire.vcpus = vcpus.rawValue }
            if let memory = quota?.memory { wire.memoryBytes = memory.rawValue }
            if let gpus = quota?.gpus { wire.gpus = UInt32(exactly: gpus) ?? .max }
            if let jobs = quota?.jobs { wire.jobs = UInt32(clamping: jobs) }
        }
    }
}
