internal import Glibc

/// Notices when the results of another run arrive in a folder while a run is under way.
package struct FetchGuard: Sendable {
    private static let lockSeconds = 60

    private let folder: String
    /// The paths that the run fetches, each up to its first wildcard.
    private let starts: [String]
    private var before: [String: String] = [:]

    /// Remembers what earlier fetches have written at `paths`, which are relative and may have wildcards.
    package init(_ folder: String, paths: [String]) {
        self.folder = folder
        starts = paths.map { path in path.firstIndex { "*?[".contains($0) }.map { String(path[..<$0]) } ?? path + "/" }
        before = fetchedFiles
    }

    /// Tells `fetch` whether another fetch has written at the paths meanwhile; other runs wait until it returns.
    package func checking<Value>(_ fetch: (_ isTaken: Bool) async throws -> Value) async throws -> Value {
        let lock = unsafe open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { if lock >= 0 { close(lock) } }
        var waits = 0
        // Some network file systems cannot lock a folder, and answer with another error.
        while flock(lock, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK {
            guard waits < Self.lockSeconds * 10 else { return try await fetch(true) }
            waits += 1
            try await Task.sleep(for: .milliseconds(100))
        }
        return try await fetch(fetchedFiles.contains { before[$0.key] != $0.value })
    }

    private var fetchedFiles: [String: String] {
        FetchRecord(in: "\(folder)/\(FetchRecord.folderName)").files.filter { path, _ in
            starts.contains { (path + "/").utf8.starts(with: $0.utf8) }
        }
    }
}
