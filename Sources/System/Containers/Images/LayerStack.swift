internal import LinuxSystem

/// The unpacked layers of one image, with a read-only view of their merged files.
///
/// The view is a detached overlay mount. It lasts as long as this object, so a killed agent leaves no mount behind.
final class LayerStack: Sendable, Equatable {
    /// The most layers whose paths fit into the options of one mount.
    static let limit = 128

    /// The folder of the ``LayerStore``.
    let folder: String
    /// The path of the merged files.
    let root: String
    /// The layers' IDs, lowest first.
    private let layers: [String]
    private let view: PathDescriptor?

    /// Opens the view; `mountPoint` is created, and is removed again.
    init(_ layers: [String], in folder: String, mountPoint: String) throws(SystemError) {
        self.folder = folder
        self.layers = layers
        let paths = layers.map { LayerStore(folder: folder).files(of: $0) }
        if paths.count == 1 {
            _ = try PathDescriptor(paths[0])
            root = paths[0]
            view = nil
            return
        }
        try FileSystem.createFolder(mountPoint, mode: 0o700)
        defer { Mounts.removeMountPoints(in: mountPoint) }
        try FileSystem.createFolder(mountPoint + "/view")
        try Self.mount(paths, on: mountPoint + "/view")
        let held = try PathDescriptor(mountPoint + "/view")
        root = held.path + "/."
        view = held
    }

    static func == (left: LayerStack, right: LayerStack) -> Bool { left.layers == right.layers }

    /// The layers' paths, lowest first, below ``folder`` or a bind mount of it.
    func paths(below folder: String) -> [String] { layers.map(LayerStore(folder: folder).files) }

    /// Mounts an overlay of `layers`, which are listed lowest first.
    ///
    /// The options keep the upper layer self-contained: it gets no redirects, and no references to other inodes.
    static func mount(
        _ layers: [String],
        on target: String,
        writable: (upper: String, work: String)? = nil,
        hasUserAttributes: Bool = !Privileges.current.isRoot
    ) throws(SystemError) {
        // Descriptors have short paths, whatever the length of the state folder's.
        var held: [PathDescriptor] = []
        for layer in layers.reversed() { held.append(try PathDescriptor(layer)) }
        defer { withExtendedLifetime(held) {} }
        let attributeOptions = hasUserAttributes ? ["userxattr"] : ["metacopy=off", "redirect_dir=off"]
        try Mounts.overlay(
            on: target,
            lower: held.map { "/proc/self/fd/\(FileSystem.name(of: $0.path))" },
            upper: writable?.upper,
            work: writable?.work,
            extraOptions: (writable == nil ? [] : ["volatile"]) + ["index=off", "xino=off"] + attributeOptions
        )
    }
}
