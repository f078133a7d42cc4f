internal import AccessRules
internal import Digests
internal import Glibc
internal import JobModel
internal import LinuxSystem

/// The downloaded layers (blobs) that a pull need not fetch again.
///
/// skopeo skips a blob that is already in its destination, and reads only its size. A large blob whose layer is in the
/// ``LayerStore`` is therefore replaced by an empty file `HEX.SIZE`, for which skopeo gets a sparse placeholder.
///
/// Each registry and login has its own folder, or a manifest could obtain a private layer by naming its digest.
struct BlobCache: Sendable {
    /// Blobs below this size stay cached, because they often recur on other base layers and must be unpacked again.
    private static let smallBlobSize = ByteCount.mebibytes(1)

    private let publicFolder: String
    private let ownFolder: String

    init(folder: String, for reference: String, access: ImageAccess) throws {
        let registry = RegistryName(reference)?.domain ?? reference
        func path(_ login: String?) throws -> String {
            try folder + "/" + RunningDigest.of(text: "\(login ?? "")\n\(registry)")
        }
        publicFolder = try path(nil)
        ownFolder = try path(access.loginScope)
    }

    /// The files of all folders, by path, with the digest that each stands for.
    static func files(in folder: String) -> [String: String] {
        var files: [String: String] = [:]
        for scope in (try? FileSystem.list(folder)) ?? [] {
            for name in (try? FileSystem.list("\(folder)/\(scope)")) ?? [] {
                files["\(folder)/\(scope)/\(name)"] = "sha256:" + name.prefix { $0 != "." }
            }
        }
        return files
    }

    /// Links the known blobs into a layout's folder of blobs, and returns the digests that got a placeholder.
    func linkKnownBlobs(in target: String) throws(SystemError) -> Set<String> {
        try FileSystem.createFolder(target, mode: 0o700)
        var sizes: [String: off_t] = [:]
        for folder in Set([publicFolder, ownFolder]) {
            for name in (try? FileSystem.list(folder)) ?? [] {
                let parts = name.split(separator: ".")
                if parts.count == 2 {
                    sizes[String(parts[0])] = off_t(parts[1])
                } else {
                    _ = FileSystem.hardLink("\(target)/\(name)", to: "\(folder)/\(name)")
                }
            }
        }
        var placeholders: Set<String> = []
        for (name, size) in sizes where !FileSystem.exists("\(target)/\(name)") {
            try FileSystem.writePlain([], to: "\(target)/\(name)")
            guard unsafe truncate("\(target)/\(name)", size) == 0 else { throw .last("extend", "\(target)/\(name)") }
            placeholders.insert("sha256:\(name)")
        }
        return placeholders
    }

    /// Keeps a blob that skopeo has downloaded and verified.
    func store(_ path: String) {
        // JSON documents are left out: skopeo always fetches them, and overwrites a manifest in place.
        guard let first = try? FileSystem.readHead(path, count: 1).first, first != UInt8(ascii: "{") else { return }
        bestEffort("keep a downloaded layer") { try FileSystem.createFolder(ownFolder, mode: 0o700) }
        _ = FileSystem.hardLink("\(ownFolder)/\(FileSystem.name(of: path))", to: path)
    }

    /// Frees the space of blobs whose layers have been stored.
    func release(_ digests: [String]) throws {
        for path in digests.compactMap(path) {
            guard let size = FileSystem.status(path)?.size, size > Self.smallBlobSize else { continue }
            try FileSystem.writePlain([], to: "\(path).\(size.rawValue)")
            try FileSystem.removeAll(path)
        }
    }

    /// Removes blobs that may be damaged.
    func discard(_ digests: [String]) throws {
        for path in digests.compactMap(path) { try FileSystem.removeAll(path) }
    }

    private func path(of digest: String) -> String? {
        let name = String(digest.trimmingPrefix("sha256:"))
        return JobFiles.isDigest(name) ? "\(ownFolder)/\(name)" : nil
    }
}
