internal import ClusterModel
internal import Digests
internal import FoundationEssentials
internal import LinuxSystem

/// Remembers the digests of a folder's large files, so that each run of a project need not read them.
struct DigestCache {
    private static let smallestBytes: Int64 = 256 << 10

    private let path: String?
    private var known: [String: String] = [:]
    private var used: [String: String] = [:]
    /// A file that changed later might change again without getting another time.
    private let settled = Timestamp(seconds: Date.now.timeIntervalSince1970 - 2)

    init(in folder: String?, for root: PathDescriptor) {
        path = folder.flatMap { folder in (try? RunningDigest.of(text: root.realPath ?? "")).map { "\(folder)/\($0)" } }
        guard let path, let bytes = try? FileSystem.read(path, limit: Manifest.byteLimit) else { return }
        known = (try? JSONDecoder().decode([String: String].self, from: Data(bytes))) ?? [:]
    }

    /// A text that changes with the file; nil if the file is not worth remembering, or not safe to.
    func key(for entry: OpenFolder.Entry) -> String? {
        let status = entry.status
        guard status.kind == .file, status.size.rawValue >= Self.smallestBytes, entry.changeTime < settled else {
            return nil
        }
        return "\(status.inode) \(status.size.rawValue) \(status.modified.rawValue) \(entry.changeTime.rawValue)"
    }

    subscript(key: String) -> String? {
        get { known[key] }
        set { used[key] = newValue }
    }

    /// Stores the digests that were set, and drops all others.
    func save() {
        guard let path, used != known else { return }
        bestEffort("store digests") {
            try FileSystem.createFolder(FileSystem.parent(of: path), mode: 0o700)
            try FileSystem.writeAtomically([UInt8](JSONEncoder().encode(used)), to: path, mode: 0o600)
        }
    }
}
