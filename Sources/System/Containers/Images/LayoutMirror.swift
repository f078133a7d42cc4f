internal import AccessRules
internal import LinuxSystem
internal import Synchronization

/// A view of an OCI layout that contains only links to files which were opened with the job's permissions.
///
/// umoci and skopeo run as root, so they must not read the user's layout, whose symlinks could point at any file.
final class LayoutMirror: Sendable {
    /// The most files that an image may have; each needs a file descriptor.
    private static let fileLimit = 512

    private let source: String
    private let folder: String
    private let pathGuard: PathGuard
    private let files = Mutex<[String: PathDescriptor]>([:])

    init(of source: String, in folder: String, by pathGuard: PathGuard) {
        self.source = source
        self.folder = folder
        self.pathGuard = pathGuard
    }

    /// Links one of the layout's files into the mirror; does nothing if the file does not exist.
    func provide(_ name: String) throws {
        try files.withLock { files in
            guard files[name] == nil, let file = try pathGuard.open("\(source)/\(name)", for: .image),
                file.status?.kind == .file
            else { return }
            guard files.count < Self.fileLimit else {
                throw ContainerError(
                    .imageInvalid,
                    "The image in \(source) has more than \(Self.fileLimit) files.",
                    remedy: "Build it with fewer layers."
                )
            }
            try FileSystem.createFolder(FileSystem.parent(of: "\(folder)/\(name)"), mode: 0o700)
            try FileSystem.link("\(folder)/\(name)", to: file.path)
            files[name] = file
        }
    }
}

extension OCILayout {
    /// Opens a layout that was unpacked from an archive, rejecting devices and links that leave it.
    init(unpacked folder: String, name: String) throws {
        let inside = NodePath(try PathDescriptor(folder).realPath ?? folder)
        try self.init(folder: folder, name: name) { part in
            guard let file = try? PathDescriptor("\(folder)/\(part)") else { return }
            if file.status?.kind == .file, let real = file.realPath, inside.contains(NodePath(real)) { return }
            throw ContainerError(
                .imageInvalid,
                "\(name) is damaged: \(part) is not a file of the archive.",
                remedy: "Pack the files themselves instead of links to them."
            )
        }
    }
}
