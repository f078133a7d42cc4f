package import JobModel

package import struct Containers.BufferedFrames

/// A host that can give containers their own IP address.
///
/// The methods do nothing for a container without its own address.
///
/// Each call is safe to repeat. The documentation of `Containers` describes their order in a migration.
package protocol NetworkHost: ContainerHost {
    /// The addresses of all containers that have not been removed.
    func containerAddresses() async throws -> Set<IPv4Address>
    /// Buffers incoming frames until ``unlockNetwork(_:)`` or a thaw; the container keeps running.
    func lockNetwork(_ key: ContainerKey) async throws
    /// Forgets where a dumped container's connections to stable addresses lead, until ``unlockNetwork(_:)`` or a thaw.
    func forgetTranslations(_ key: ContainerKey) async
    /// Stops serving the container's address on this node, and returns the buffered frames.
    func handOverNetwork(_ key: ContainerKey) async throws -> BufferedFrames
    /// Drops the container's outgoing frames, so that its peers do not see its connections close.
    func dropOutgoingFrames(_ key: ContainerKey) async throws
    /// Delivers frames that another node has buffered.
    func inject(_ held: BufferedFrames, into key: ContainerKey) async throws
    /// Announces to the bridges that the container's address is now on this node.
    func announce(_ key: ContainerKey) async throws
    /// Delivers the frames that were buffered here, and stops buffering.
    func unlockNetwork(_ key: ContainerKey) async throws
}
