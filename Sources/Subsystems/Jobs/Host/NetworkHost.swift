package import struct Containers.HeldFrames

/// A host that can give containers their own address; for other containers these methods do nothing.
///
/// Each may be repeated. `Containers.docc`, The network of a container, says in which order a move needs them.
package protocol NetworkHost: ContainerHost {
    /// Buffers incoming frames until ``unlockNetwork(_:)`` or a thaw; the container keeps running.
    func lockNetwork(_ key: ContainerKey) async throws
    /// Ends the part of this node in the container's network, and returns what was held.
    func handOverNetwork(_ key: ContainerKey) async throws -> HeldFrames
    /// Lets nothing more of the container out, so that its peers do not hear of its end.
    func cutNetwork(_ key: ContainerKey) async throws
    /// Gives the container what was held elsewhere.
    func inject(_ held: HeldFrames, into key: ContainerKey) async throws
    /// Tells everybody on the bridges that the container is here.
    func announce(_ key: ContainerKey) async throws
    /// Gives the container what was held here, and lets what comes reach it.
    func unlockNetwork(_ key: ContainerKey) async throws
}
