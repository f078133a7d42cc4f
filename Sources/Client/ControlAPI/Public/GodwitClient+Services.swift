import ControlMessages
import Methods
import SwiftProtobuf

/// A service as the cluster knows it.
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

    /// The cluster's services, by name.
    public func services() async throws -> [ServiceSummary] {
        try await withPublicErrors { try await control.call(.serviceList) }.services.map(ServiceSummary.init)
    }

    /// One service, by its name or ID.
    public func service(_ name: String) async throws -> ServiceSummary {
        let request = WireServiceShowRequest.with { $0.service = name }
        return ServiceSummary(try await withPublicErrors { try await control.call(.serviceShow, request) }.service)
    }

    /// Begins to remove a service; its instances finish their requests first.
    public func remove(service name: String) async throws {
        let request = WireServiceChangeRequest.with {
            $0.service = name
            $0.remove = true
        }
        _ = try await withPublicErrors { try await control.call(.serviceChange, request) }
    }
}
