import ControlMessages
import Methods
import SwiftProtobuf

/// A service, or a whole stack of services, as the cluster knows it.
public struct ServiceSummary: Sendable, Hashable {
    /// Unique in the cluster.
    public let id: String
    /// The name given in the service file.
    public let name: String
    /// `waiting`, `starting`, `running`, `updating`, `canary`, `paused`, `asleep`, `stopped` or `removing`.
    public let state: String
    /// The reason why the service is waiting or unhealthy, or an empty string.
    public let message: String
    /// Whether no change is in progress: the service is ready or asleep, or its canaries await promotion.
    public let isSettled: Bool
    /// The version that new instances get.
    public let targetVersion: Int
    /// The last version whose update has finished; nil before the first has.
    public let stableVersion: Int?
    /// How many instances should be ready.
    public let desiredCount: Int
    /// How many instances are ready.
    public let readyCount: Int
    /// The name of the stack that the service belongs to, if any.
    public let stack: String?
    /// Whether this describes a whole stack, whose counts are the sums over its services.
    public let isStack: Bool
    /// The services of a stack, each after those that it depends on; empty in a list.
    public let services: [ServiceSummary]

    init(_ wire: WireService) {
        id = wire.id
        name = wire.name
        state = wire.state
        message = wire.message
        isSettled = wire.isSettled
        targetVersion = Int(wire.targetVersion)
        stableVersion = wire.stableVersion == 0 ? nil : Int(wire.stableVersion)
        desiredCount = Int(wire.desired)
        readyCount = Int(wire.ready)
        stack = wire.stack.isEmpty ? nil : wire.stack
        isStack = wire.isStack
        services = wire.services.map(ServiceSummary.init)
    }
}

extension GodwitClient {
    /// Creates or updates a service from a native Godwit document, without reading any local file.
    ///
    /// An unchanged document creates no new version, so the call is safe to repeat.
    public func apply(service document: JobDocument) async throws -> ServiceSummary {
        let request = WireServiceApplyRequest.with { $0.document = document.wire }
        return ServiceSummary(try await withPublicErrors { try await control.call(.serviceApply, request) }.service)
    }

    /// Creates or updates a whole stack from a native Godwit document, without reading any local file.
    ///
    /// `name` replaces the name in the document. With `prune`, the stack's services that are not in the document are
    /// removed. An unchanged document changes nothing, unless the last update has failed.
    public func apply(
        stack document: JobDocument,
        named name: String? = nil,
        prune: Bool = false
    ) async throws -> ServiceSummary {
        let request = WireServiceApplyRequest.with {
            $0.document = document.wire
            $0.stack = name ?? ""
            $0.prune = prune
        }
        return ServiceSummary(try await withPublicErrors { try await control.call(.serviceApply, request) }.service)
    }

    /// The cluster's stacks, by name.
    public func stacks() async throws -> [ServiceSummary] {
        try await withPublicErrors { try await control.call(.serviceList) }.stacks.map(ServiceSummary.init)
    }

    /// The cluster's services, by name.
    public func services() async throws -> [ServiceSummary] {
        try await withPublicErrors { try await control.call(.serviceList) }.services.map(ServiceSummary.init)
    }

    /// One service or stack, by its name or ID.
    public func service(_ name: String) async throws -> ServiceSummary {
        let request = WireServiceShowRequest.with { $0.service = name }
        return ServiceSummary(try await withPublicErrors { try await control.call(.serviceShow, request) }.service)
    }

    /// Sets a service's number of instances, or multiplies the numbers that a stack's file gives by `count`.
    public func scale(service name: String, to count: UInt32) async throws -> ServiceSummary {
        let bounds = WireServiceChangeRequest.Bounds.with {
            $0.minimum = count
            $0.maximum = count
        }
        return try await send(.scale(bounds), toService: name)
    }

    /// Begins to replace all instances of a service or stack.
    public func restart(service name: String) async throws -> ServiceSummary {
        try await send(.restart(true), toService: name)
    }

    /// Begins to return a service or stack to a version, by default to the last one that worked.
    public func rollBack(service name: String, to version: UInt32? = nil) async throws -> ServiceSummary {
        try await send(.rollBackTo(version ?? 0), toService: name)
    }

    /// Ends the canary phase of a service, or of the services of a stack.
    public func promote(service name: String) async throws -> ServiceSummary {
        try await send(.promote(true), toService: name)
    }

    /// Begins to remove a service or stack; its instances finish their requests first, and its volumes stay.
    public func remove(service name: String) async throws { _ = try await send(.remove(true), toService: name) }

    private func send(
        _ change: WireServiceChangeRequest.OneOf_Change,
        toService name: String
    ) async throws -> ServiceSummary {
        let request = WireServiceChangeRequest.with {
            $0.service = name
            $0.change = change
        }
        return ServiceSummary(try await withPublicErrors { try await control.call(.serviceChange, request) }.service)
    }
}
