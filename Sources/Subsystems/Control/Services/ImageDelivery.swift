package import ClusterState
package import ControlMessages
package import JobModel
import Transport

/// Builds the images of services and functions from the git branches that they follow.
package protocol ImageDelivery: Sendable {
    /// The settings by which a service or function follows a branch; nil if it follows none.
    func settings(of parent: JobRecord) -> DeliverySettings?
    /// A file with the image that was last delivered to its service or function, if that can stay.
    func withImage(_ file: JobSpecification, replacing existing: JobRecord?, in state: ClusterState) -> JobSpecification
    /// Refuses an admitted file whose builds would be refused or whose branch cannot be listed, and returns warnings.
    func check(
        _ file: JobSpecification,
        replacing existing: JobRecord?,
        of owner: UserID,
        allowsInfeasible: Bool
    ) async throws -> [String]
    /// Describes how far a service or function has followed its branch; nil if it follows none.
    func wire(of parent: JobRecord) async -> WireDelivery?
    /// Asks for an early listing, after a hint that the branch has changed.
    func requestListing(_ parent: JobRecord) async
}

/// Refuses the files that follow a branch, on an agent without that feature.
struct NoDelivery: ImageDelivery {
    func settings(of parent: JobRecord) -> DeliverySettings? { nil }

    func withImage(_ file: JobSpecification, replacing _: JobRecord?, in _: ClusterState) -> JobSpecification { file }

    func check(
        _ file: JobSpecification,
        replacing existing: JobRecord?,
        of owner: UserID,
        allowsInfeasible: Bool
    ) throws -> [String] {
        guard file.delivery == nil else { throw RPCFailure(.conflict, "this agent follows no branches") }
        return []
    }

    func wire(of parent: JobRecord) -> WireDelivery? { nil }
    func requestListing(_ parent: JobRecord) {}
}
