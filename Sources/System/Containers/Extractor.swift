package import LinuxSystem

/// Unpacks every archive that users supply: input files, images, and the files in checkpoints.
///
/// The unpacking tools run with the agent's privileges, so Landlock restricts their writes to the target folder. The
/// caller checks the exit status.
package struct Extractor: Sendable {
    private static let source = WriteSandbox.path(ofInput: 0)
    /// The most layers that an image may have; each needs a file descriptor.
    private static let layerLimit = 500

    private let target: String
    private let timeout: Duration

    /// Creates an extractor for `target`, which is created on first use if it is missing.
    package init(into target: String, timeout: Duration) {
        self.target = target
        self.timeout = timeout
    }

    /// Unpacks a tar or zip file, making its files world-readable and owned by the agent.
    package func unpackInput(_ archive: PathDescriptor) async throws -> ProgramResult {
        // A zip file begins with the bytes "PK", 3, 4.
        let result =
            if try FileSystem.readHead(archive.path, count: 4) == [0x50, 0x4B, 3, 4] {
                try await run(Tool("unzip"), ["-qqo", Self.source, "-d", target], on: [archive])
            } else {
                try await tar(archive, ["--no-same-owner", "--no-same-permissions"])
            }
        guard result.isSuccess else { return result }
        return try await run(Tool("chmod", package: "coreutils"), ["-R", "u+w,a+rX,go-w,a-s", target], on: [])
    }

    /// Unpacks the tar of an image.
    func unpackImage(_ archive: PathDescriptor) async throws -> ProgramResult {
        let owners = Privileges.current.hasAllIDs ? [] : ["--no-same-owner"]
        // Only the host's root can create device files and set all extended attributes. Skipping the image's /dev is
        // harmless, because a container gets its own.
        let selection =
            Privileges.current.isRoot
            ? ["--xattrs-include=*"]
            : ["--xattrs-include=user.*", "--anchored", "--exclude=dev/*", "--exclude=./dev/*"]
        return try await tar(archive, ["--same-permissions", "--xattrs"] + owners + selection)
    }

    /// Unpacks the writable layer of a checkpoint.
    ///
    /// A portable container's files are all owned by root afterwards, and keep only their `user.*` extended attributes.
    func unpackLayer(_ archive: PathDescriptor, isPortable: Bool) async throws -> ProgramResult {
        let options =
            isPortable ? ["--no-same-owner", "--xattrs-include=user.*"] : ["--same-owner", "--xattrs-include=*"]
        return try await tar(archive, ["--same-permissions", "--xattrs"] + options)
    }

    /// Unpacks a SquashFS into a new folder of the target.
    func unpackSquashFS(
        _ file: PathDescriptor,
        offset: some BinaryInteger & Sendable,
        as name: String
    ) async throws -> ProgramResult {
        let options = ["-quiet", "-no-progress", "-no-xattrs", "-offset", "\(offset)", "-dest", "\(target)/\(name)"]
        return try await run(Tool("unsquashfs", package: "squashfs-tools"), options + [Self.source], on: [file])
    }

    /// Unpacks the image tagged `image` in one of the agent's OCI layouts into a new subfolder of the target.
    func unpackLayers(of layout: OCILayout, with umoci: Tool, as name: String) async throws -> ProgramResult {
        let image = try layout.image("image")
        guard image.manifest.layers.count <= Self.layerLimit else {
            throw ContainerError(
                .imageInvalid,
                "\(layout.name) has more than \(Self.layerLimit) layers.",
                remedy: "Build it with fewer layers."
            )
        }
        // The layout may contain symlinks to the agent's open file descriptors, which umoci cannot use. So build a copy
        // whose symlinks point to descriptors that umoci inherits.
        let view = "\(layout.folder)/confined"
        let blobs = try Set([image.digest, image.manifest.config.digest] + image.manifest.layers.map(\.digest)).map(
            layout.blob
        )
        var inputs: [PathDescriptor] = []
        for path in ["\(layout.folder)/index.json", "\(layout.folder)/oci-layout"] + blobs {
            guard let file = try? PathDescriptor(path) else { throw layout.corruptionError(FileSystem.name(of: path)) }
            let link = view + path.dropFirst(layout.folder.count)
            try withErrorContext("linking the image") { () throws(SystemError) in
                try FileSystem.createFolder(FileSystem.parent(of: link))
                try FileSystem.link(link, to: WriteSandbox.path(ofInput: inputs.count))
            }
            inputs.append(file)
        }
        let options = (Privileges.current.hasAllIDs ? [] : ["--rootless"]) + ["--image", "\(view):image"]
        return try await run(umoci, ["raw", "unpack"] + options + ["\(target)/\(name)"], on: inputs)
    }

    private func tar(_ archive: PathDescriptor, _ options: [String]) async throws -> ProgramResult {
        let common = ["--extract", "--file", Self.source, "--directory", target, "--numeric-owner"]
        return try await run(Tool("tar"), common + options, on: [archive])
    }

    private func run(_ tool: Tool, _ arguments: [String], on inputs: [PathDescriptor]) async throws -> ProgramResult {
        try withErrorContext("making a folder for an archive") { () throws(SystemError) in
            if !FileSystem.exists(target) { try FileSystem.createReadableFolder(target) }
        }
        return try await tool.run(
            arguments,
            forContainers: true,
            sandbox: WriteSandbox(to: target, inputs: inputs),
            timeout: timeout
        )
    }
}
