internal import JobModel
internal import LinuxSystem

/// The running or waiting container that an init container or a sidecar joins.
struct MainContainer {
    /// The shared namespaces, by their names in the runtime specification and in `/proc`.
    private static let namespaces = ["user": "user", "network": "net"]

    let folder: ContainerFolder
    let specification: RuntimeSpecification
    let process: ProcessIdentity

    func requireAlive() throws {
        guard process.isAlive else { throw Self.hasEnded }
    }

    static let hasEnded = ContainerError(
        .containerMissing,
        "The job's main container has ended.",
        remedy: "`godwit job explain` says why."
    )

    /// Makes another container use this one's network and user namespaces, or the node's where this one does.
    func shareNamespaces(with other: inout RuntimeSpecification) throws {
        // Root of a container without the user namespace would be root of the node.
        guard other.hasUserNamespace == specification.hasUserNamespace else {
            throw ContainerError(
                .runtimeFailed,
                "The containers of the job would differ in their user namespaces.",
                remedy: "Start the job again."
            )
        }
        other.linux.namespaces.removeAll { Self.namespaces[$0.type] != nil }
        for namespace in specification.linux.namespaces {
            guard let name = Self.namespaces[namespace.type] else { continue }
            other.linux.namespaces.append(.init(type: namespace.type, path: "/proc/\(process.pid)/ns/\(name)"))
        }
        other.linux.uidMappings = specification.linux.uidMappings
        other.linux.gidMappings = specification.linux.gidMappings
    }

    /// Gives another container the same files for name resolution.
    func copyNameFiles(to other: ContainerFolder) throws {
        for file in ["hosts", "resolv.conf", "hostname"] {
            try FileSystem.writeReadable(FileSystem.read(folder.network(file)), to: other.network(file))
        }
    }
}
