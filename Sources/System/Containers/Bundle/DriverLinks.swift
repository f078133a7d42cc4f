internal import LinuxSystem

/// The symbolic links through which programs find the GPU driver's libraries; they replace NVIDIA's CDI hooks.
///
/// runc runs a hook as root, with the node's files in view, in a root file system whose links a user chose. The links
/// here are instead written to the container's layer before it is mounted, so they also work under Apptainer.
struct DriverLinks {
    private static let hookPrograms = ["nvidia-cdi-hook", "nvidia-ctk"]
    /// The folder in which CUDA images keep a newer user-mode driver, for forward compatibility.
    private static let compatibilityFolder = "/usr/local/cuda/compat"
    /// The folders that the loaders of Debian's and Red Hat's families always search.
    private static let defaultFolders = ["/usr/lib/x86_64-linux-gnu", "/usr/lib/aarch64-linux-gnu", "/usr/lib64"]
    private static let cudaPrefix = "libcuda.so."
    /// The bytes of an ELF header that end with its class, which is 32 or 64 bits (elf(5)).
    private static let elfClassEnd = 5

    /// Whether the mounted libraries are put on the library search path.
    var exposesLibraries = false
    /// The targets of the links that `create-symlinks` names, by path.
    private var linkTargets: [String: String] = [:]
    /// The major version of the node's driver, if an image's newer one may replace it.
    private var replaceableVersion: Int?

    /// The folder with a link to each library; the scripts of a SIF image add Apptainer's folder to the search path.
    static func folder(in image: PreparedImage) -> String {
        image.hasLauncher == true ? "/.singularity.d/libs" : "/.godwit-driver"
    }

    /// Records what one of NVIDIA's hooks would do; false for a hook of another program.
    ///
    /// NVIDIA's remaining hooks hide other GPUs, which the container cannot open anyway.
    mutating func replace(_ hook: RuntimeSpecification.Hook) -> Bool {
        guard Self.hookPrograms.contains(FileSystem.name(of: hook.path)) else { return false }
        let words: [String] = (hook.args ?? []).flatMap { word -> [String] in
            word.hasPrefix("--") ? word.split(separator: "=", maxSplits: 1).map(String.init) : [word]
        }
        if words.contains("update-ldcache") { exposesLibraries = true }
        for (option, value) in zip(words, words.dropFirst()) {
            if option == "--host-driver-version" { replaceableVersion = Int(value.prefix { $0 != "." }) }
            let parts = value.split(separator: "::")
            if option == "--link", parts.count == 2 { linkTargets[String(parts[1])] = String(parts[0]) }
        }
        return true
    }

    /// The links for a container with these driver mounts, whose image is at `root`.
    func files(for mounts: [RuntimeSpecification.Mount], in image: PreparedImage, at root: String) -> [ContainerFile] {
        var links = linkTargets
        var searched: [String: String] = [:]
        for mount in mounts where exposesLibraries && Self.isLibrary(mount.destination) {
            let name = FileSystem.name(of: mount.destination)
            let aliases = SharedLibrary.names(of: mount.source).filter { $0 != name }
            for alias in aliases { links["\(FileSystem.parent(of: mount.destination))/\(alias)"] = name }
            let head = try? FileSystem.readHead(mount.source, count: Self.elfClassEnd)
            guard head == Array(ContainerFiles.agentELFHeader.prefix(Self.elfClassEnd)) else { continue }
            for alias in aliases + [name] { searched[alias] = mount.destination }
        }
        for (path, target) in linkTargets where searched[FileSystem.name(of: target)] != nil {
            searched[FileSystem.name(of: path)] = searched[FileSystem.name(of: path)] ?? path
        }
        for name in newerLibraries(at: root) { searched[name] = "\(Self.compatibilityFolder)/\(name)" }
        for (name, target) in searched { links["\(Self.folder(in: image))/\(name)"] = target }
        // A script may replace the search path. Only aliases are linked here, since this may be the mounts' own folder.
        if let folder = Self.defaultFolder(at: root) {
            for (name, target) in searched
            where name != FileSystem.name(of: target) || target.hasPrefix(Self.compatibilityFolder) {
                links["\(folder)/\(name)"] = target
            }
        }
        return links.sorted { $0.key < $1.key }.map { ContainerFile(.link(to: $0.value), at: $0.key) }
    }

    private static func defaultFolder(at root: String) -> String? {
        let files = ContainerFiles(root: root, mounts: [], user: .init(uid: 0, gid: 0))
        return defaultFolders.first { files.hostPath(of: $0).flatMap { FileSystem.status($0) }?.kind == .folder }
    }

    private static func isLibrary(_ path: String) -> Bool {
        path.hasSuffix(".so") || FileSystem.name(of: path).contains(".so.")
    }

    /// The image's compatibility libraries, if their major version is above that of the node's driver.
    private func newerLibraries(at root: String) -> [String] {
        let files = ContainerFiles(root: root, mounts: [], user: .init(uid: 0, gid: 0))
        guard let replaceableVersion, let folder = files.hostPath(of: Self.compatibilityFolder) else { return [] }
        let libraryLimit = 256
        let names: [String] = ((try? FileSystem.list(folder)) ?? []).filter(Self.isLibrary)
        let versions: [Int] = names.filter { $0.hasPrefix(Self.cudaPrefix) }.compactMap { name in
            Int(name.dropFirst(Self.cudaPrefix.count).prefix { $0 != "." })
        }
        return names.count <= libraryLimit && versions.contains { $0 > replaceableVersion } ? names : []
    }
}

/// The shared libraries of the node.
package enum SharedLibrary {
    /// All names of a library in its folder, including the link with its soname that ldconfig(8) has made.
    package static func names(of path: String) -> [String] {
        guard let library = FileSystem.status(path, followingLinks: true) else { return [] }
        let folder = FileSystem.parent(of: path)
        let stem = FileSystem.name(of: path).prefix { $0 != "." && $0 != "-" }
        return ((try? FileSystem.list(folder)) ?? []).filter { name in
            guard name.hasPrefix(stem), let other = FileSystem.status("\(folder)/\(name)", followingLinks: true) else {
                return false
            }
            return other.device == library.device && other.inode == library.inode
        }
    }
}
