internal import Glibc
internal import JobModel
internal import LinuxSystem

/// An image that is made of copies of some of the node's programs and their libraries.
///
/// Unlike ``NodeRootImage`` it holds nothing else of the node, apart from the public list of certificate authorities.
struct NodeProgramsImage {
    private static let certificates = "/etc/ssl/certs/ca-certificates.crt"

    /// The file on the node for each path in the image.
    private var files: [String: String] = [:]
    private var libraryFolders: Set<String> = []

    /// Finds the programs, or throws if one is not installed.
    init(_ names: [String]) async throws {
        for name in names {
            guard let path = Self.find(name) else {
                throw ContainerError(
                    .toolMissing,
                    "\(name) is not installed on this node.",
                    remedy: "Ask an administrator to install it."
                )
            }
            files["/usr/bin/\(name)"] = path
            // ldd fails for a static program, which needs no libraries.
            let listing = try await Tool("ldd", package: "libc-bin").run([path], timeout: .seconds(60)).outputText
            // Bounded: the listing has a few short lines about the node's own program.
            for match in listing.matches(of: /(\/\S+) \(0x/) {
                let library = absolute(String(match.1), from: "/")
                files[library] = String(match.1)
                libraryFolders.insert(FileSystem.parent(of: library))
            }
        }
        files[Self.certificates] = BundledPrograms.machineCertificates
    }

    /// The path of a program that the machine has; those of Godwit's archive run only within the archive.
    static func find(_ name: String) -> String? {
        Tool.searchPath.split(separator: ":").lazy.map { "\($0)/\(name)" }.first { path in
            FileSystem.isExecutable(path) && BundledPrograms.archive.map { path.hasPrefix($0 + "/") } != true
        }
    }

    /// The key, which changes when one of the files is updated.
    var key: ImageKey {
        let versions = files.sorted { $0.key < $1.key }.map { path, source in
            let status = FileSystem.status(source, followingLinks: true)
            return "\(path) \(status?.size.rawValue ?? 0) \(status?.modified.rawValue ?? 0)"
        }
        return ImageKey(rawValue: "programs-" + fingerprint(versions.joined(separator: "\n")))
    }

    /// Writes the root file system.
    func write(to root: String, as key: ImageKey) throws -> PreparedImage {
        func makeFolder(_ path: String) throws {
            if path != "/" { try makeFolder(FileSystem.parent(of: path)) }
            try FileSystem.createReadableFolder(root + path)
        }
        for (path, source) in files {
            try makeFolder(FileSystem.parent(of: path))
            let copy = try FileSystem.create(root + path, mode: 0o755)
            try OwnedDescriptor(opening: source, O_RDONLY).copy(to: copy, path: path)
            try FileSystem.closeExecutable(copy, path: root + path)
        }
        for folder in ["/tmp", "/var/tmp"] {
            try makeFolder(folder)
            try FileSystem.setMode(root + folder, 0o1777)
        }
        try makeFolder("/etc")
        for (path, text) in ["/etc/passwd": "root:x:0:0::/tmp:/bin/sh\n", "/etc/group": "root:x:0:\n"] {
            try FileSystem.create(root + path, mode: 0o644).write(Array(text.utf8), path: path)
        }
        if !FileSystem.exists(root + "/bin") { try FileSystem.link(root + "/bin", to: "usr/bin") }
        var image = PreparedImage(key: key, rootFolder: root)
        // The loader has no cache here, and a program's own search path may be relative to its place on the node.
        image.environment = ["LD_LIBRARY_PATH=" + libraryFolders.sorted().joined(separator: ":")]
        return image
    }
}

extension ImageUnpacker {
    /// Returns the image of some of the node's programs, and makes it on first use.
    func image(ofPrograms names: [String]) async throws -> PreparedImage {
        let programs = try await NodeProgramsImage(names)
        let key = programs.key
        if let image = await cache.stored(key) { return image }
        return try await cache.store(key) { root, _ in try programs.write(to: root, as: key) }
    }
}
