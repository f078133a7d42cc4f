internal import JobModel

extension BundleBuilder {
    /// The edits for a new container's GPUs and other devices.
    func deviceEdits(for request: StartRequest) throws -> DeviceEdits {
        // Even in a user namespace, a hook could follow the image's links to the files of other containers.
        let isRestricted = request.isolation != nil || request.securityContext != nil
        let edits = try DeviceEdits(
            request.devices,
            named: request.setup.devices,
            folders: cdiFolders,
            trustedHooks: isRestricted ? [] : trustedHooks,
            usesNodeSoftware: request.image.key.isNodeRoot
        )
        try edits.requireHooks()
        return edits
    }

    /// The ``DriverLinks`` to put into the container.
    func driverLinks(of edits: DeviceEdits, in image: PreparedImage) throws -> [ContainerFile] {
        guard !edits.mounts.isEmpty else { return [] }
        return try withImageRoot(of: image) { edits.links.files(for: edits.mounts, in: image, at: $0) }
    }
}
