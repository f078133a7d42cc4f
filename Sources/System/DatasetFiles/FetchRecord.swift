internal import FoundationEssentials
internal import LinuxSystem

/// What fetches have written into a folder, by relative path.
///
/// The Python client reads and writes the same file.
struct FetchRecord: Codable {
    /// The folder that holds the record and unfinished downloads.
    static let folderName = ".godwit"

    /// The SHA-256 of each file, and the target of each link.
    var files: [String: String] = [:]
    /// The folders that did not exist before; the empty path is the target itself.
    var folders: Set<String> = []

    init() {}

    /// Reads the record; without a valid one, all files count as the user's own.
    init(in folder: String) {
        let path = folder + "/fetched.json"
        guard FileSystem.status(path)?.kind == .file, let bytes = try? FileSystem.read(path, limit: Manifest.byteLimit),
            let record = try? JSONDecoder().decode(Self.self, from: Data(bytes))
        else { return }
        self = record
    }

    func write(in folder: String) throws {
        try FileSystem.writeAtomically([UInt8](JSONEncoder().encode(self)), to: folder + "/fetched.json")
    }
}
