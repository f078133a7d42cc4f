internal import JobModel
internal import FoundationEssentials
internal import Glibc
internal import LinuxSystem

/// Turns a container's writable layer into its root file system, for a user who cannot mount an overlay.
///
/// The folders that a job writes to are created in the layer, with copies of the image's small files. The rest of the
/// image is mounted into them read-only, so the setup time does not grow with the image's size.
struct ApptainerRoot {
    /// A file of the image above this size is mounted instead of copied.
    private static let copyLimit = ByteCount.mebibytes(1)
    private static let mountLimit = 1000
    /// Apptainer and PRoot mount these themselves.
    private static let apptainerMounts = ["/proc", "/sys", "/dev"]

    /// The mounts and entries that make up the root file system; stored in the container's folder.
    struct Layout: Codable {
        var mounts: [Bind] = []
        /// The entries that were added to the layer to mirror the image, parents first, with their modification times.
        var borrowed: [Entry] = []
    }

    struct Bind: Codable {
        var source: String
        var target: String
        var isReadOnly: Bool
    }

    struct Entry: Codable {
        var path: String
        var modified: Int64?
    }

    private let folder: ContainerFolder
    private let image: String
    private var layout = Layout()

    /// Builds the root file system in the layer, which already holds the job's files.
    ///
    /// `outputs` are the job's output paths and patterns.
    static func make(
        in folder: ContainerFolder,
        image: String,
        specification: RuntimeSpecification,
        outputs: [String]
    ) throws -> Layout {
        var root = ApptainerRoot(folder: folder, image: image)
        try root.make(specification, outputs)
        guard root.layout.mounts.count <= mountLimit else {
            throw ContainerError(
                .settingInvalid,
                "On this node the job would need more than \(mountLimit) mounts, one for each folder of the image "
                    + "that lies beside its files.",
                remedy: "Use a new folder, such as /work, for its files, its output and its working directory."
            )
        }
        try FileSystem.writePlain(Array(try JSONEncoder().encode(root.layout)), to: folder.apptainerLayout)
        return root.layout
    }

    private init(folder: ContainerFolder, image: String) {
        self.folder = folder
        self.image = image
    }

    private mutating func make(_ specification: RuntimeSpecification, _ outputs: [String]) throws {
        let process = specification.process
        let home = process.env.first { $0.hasPrefix("HOME=/") }.map { String($0.dropFirst(5)) } ?? "/"
        for path in Self.apptainerMounts + ["/etc", "/run", "/tmp", "/var/tmp", home, process.cwd] {
            try makeFolder(path)
        }
        for output in outputs {
            // Create only folders that the image has, because the job may expect to create the rest itself.
            var names = resolved(
                "/"
                    + output.split(separator: "/").prefix { !JobOutput.isPattern(String($0)) }
                    .joined(separator: "/")
            ).split(separator: "/")
            while !names.isEmpty, FileSystem.status(image + Self.path(names))?.kind != .folder { names.removeLast() }
            try makeFolder(Self.path(names))
        }
        let jobMounts = specification.nodeMounts(excluding: folder).filter { $0.target != "/sys" }
        let devices = (specification.linux.devices ?? []).map {
            Bind(source: $0.path, target: $0.path, isReadOnly: false)
        }
        var binds = jobMounts.map { Bind(source: $0.source, target: resolved($0.target), isReadOnly: $0.isReadOnly) }
        // Apptainer fails if all of /etc is mounted, as it is for jobs that use the node's own software.
        let mountsHostEtc = binds.contains { $0.source == "/etc" && $0.target == "/etc" }
        binds.removeAll { mountsHostEtc && $0.target == "/etc" }
        for bind in binds { try makeMountPoint(for: bind) }
        for name in ["hosts", "resolv.conf", "hostname"] {
            let path = resolved("/etc") + "/" + name
            guard FileSystem.status(folder.upper + path) == nil else { continue }
            try FileSystem.writePlain(try FileSystem.read(folder.network(name)), to: folder.upper + path)
            recordEntry(path)
        }
        let skipped = Set(binds.map(\.target) + Self.apptainerMounts)
        if mountsHostEtc { try fill("/etc", from: "", skipping: skipped) }
        try fill("", from: image, skipping: skipped)
        layout.mounts += binds + devices
    }

    private static func path(_ names: some Sequence<Substring>) -> String { names.map { "/" + $0 }.joined() }

    /// Resolves a path through the image's symbolic links; returns an empty string for the root.
    private func resolved(_ path: String) -> String {
        let files = ContainerFiles(root: image, mounts: [], user: .init(uid: 0, gid: 0))
        return Self.path((files.hostPath(of: path)?.dropFirst(image.count) ?? "").split(separator: "/"))
    }

    /// Creates a folder and its parents in the layer.
    ///
    /// Returns false if a file or symlink is in the way, because a job's symlink could lead out of the layer.
    @discardableResult
    private mutating func makeFolder(_ path: String) throws -> Bool {
        var place = ""
        for name in resolved(path).split(separator: "/") {
            place += "/" + name
            if let known = FileSystem.status(folder.upper + place) {
                guard known.kind == .folder else { return false }
            } else {
                guard [nil, .folder].contains(FileSystem.status(image + place)?.kind) else { return false }
                try FileSystem.createFolder(folder.upper + place, mode: 0o755)
                layout.borrowed.append(Entry(path: place))
            }
        }
        return true
    }

    private mutating func makeMountPoint(for bind: Bind) throws {
        guard try makeFolder(FileSystem.parent(of: bind.target)), FileSystem.status(folder.upper + bind.target) == nil
        else { return }
        if FileSystem.status(bind.source, followingLinks: true)?.kind == .folder {
            try FileSystem.createFolder(folder.upper + bind.target, mode: 0o755)
            layout.borrowed.append(Entry(path: bind.target))
        } else {
            _ = try FileSystem.create(folder.upper + bind.target, mode: 0o644)
            recordEntry(bind.target)
        }
    }

    /// Recursively adds the image's entries that a folder of the layer lacks.
    private mutating func fill(_ path: String, from image: String, skipping skipped: Set<String>) throws {
        for name in ((try? FileSystem.list(image + path)) ?? []).sorted() {
            let entry = "\(path)/\(name)"
            guard let status = FileSystem.status(image + entry), !skipped.contains(entry) else { continue }
            if let own = FileSystem.status(folder.upper + entry) {
                if own.kind == .folder, status.kind == .folder { try fill(entry, from: image, skipping: skipped) }
                continue
            }
            switch status.kind {
            case .symbolicLink:
                try FileSystem.link(folder.upper + entry, to: FileSystem.linkTarget(image + entry) ?? "")
                recordEntry(entry)
            case .file where status.size <= Self.copyLimit: try copy(entry, from: image, status)
            case .folder where (try? FileSystem.list(image + entry))?.isEmpty != false: try makeFolder(entry)
            case .file, .folder:
                let bind = Bind(source: image + entry, target: entry, isReadOnly: true)
                try makeMountPoint(for: bind)
                layout.mounts.append(bind)
            case .other: break
            }
        }
    }

    private mutating func copy(_ path: String, from image: String, _ status: FileSystem.Status) throws {
        // Skip an unreadable file; the job could not read it either.
        guard unsafe access(image + path, R_OK) == 0 else { return }
        let copy = try FileSystem.create(folder.upper + path, mode: status.mode & 0o755 | 0o600)
        try OwnedDescriptor(opening: image + path, O_RDONLY).copy(to: copy, path: path)
        // Keep the modification time, which make and Python's caches compare.
        let (seconds, rest) = status.modified.rawValue.quotientAndRemainder(dividingBy: 1_000_000_000)
        let time = timespec(tv_sec: Int(seconds), tv_nsec: Int(rest))
        _ = unsafe futimens(copy.rawValue, [time, time])
        recordEntry(path)
    }

    private mutating func recordEntry(_ path: String) {
        layout.borrowed.append(Entry(path: path, modified: FileSystem.status(folder.upper + path)?.modified.rawValue))
    }

    /// The layout of a container that runs under Apptainer or PRoot; nil for any other.
    static func layout(of folder: ContainerFolder) -> Layout? {
        guard let bytes = try? FileSystem.read(folder.apptainerLayout, limit: 64 << 20) else { return nil }
        return try? JSONDecoder().decode(Layout.self, from: Data(bytes))
    }

    /// Removes the unmodified entries that mirror the image from the layer, so that they are not stored as output.
    static func strip(_ folder: ContainerFolder) {
        guard let entries = layout(of: folder)?.borrowed, let layer = try? PathDescriptor(folder.upper).realPath else {
            return
        }
        for entry in entries.reversed() {
            let path = layer + entry.path
            // Skip the entry if the job has replaced a parent folder with a symlink, which could lead out of the layer.
            guard (try? PathDescriptor(FileSystem.parent(of: path)).realPath) == FileSystem.parent(of: path),
                let status = FileSystem.status(path)
            else { continue }
            if entry.modified == nil {
                _ = unsafe rmdir(path)
            } else if status.modified.rawValue == entry.modified {
                _ = unsafe unlink(path)
            }
        }
    }
}
