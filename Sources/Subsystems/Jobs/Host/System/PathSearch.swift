import LinuxSystem
import Synchronization

/// Finds out which paths are missing, without waiting long for a network mount whose server is gone: that answers
/// nobody.
final class PathSearch: Sendable {
    private let exists: @Sendable (String) -> Bool
    private let patience: Duration
    /// Threads that ask; one that hangs does so until its mount is back or gone.
    private let askers = Mutex(0)
    private static let askerLimit = 4

    init(
        patience: Duration = .seconds(2),
        exists: @escaping @Sendable (String) -> Bool = { FileSystem.exists($0) }
    ) {
        (self.patience, self.exists) = (patience, exists)
    }

    /// The first of the paths that is not there; nil when all are, or when that cannot be found out in time.
    func missing(of paths: [String]) async -> String? {
        guard !paths.isEmpty, begin() else { return nil }
        return await withCheckedContinuation { continuation in
            let answer = Answer(continuation)
            let limit = Task(name: "paths.limit") { [patience] in
                try await Task.sleep(for: patience)
                answer.give(nil)
            }
            do throws(SystemError) {
                try SystemThread.start(name: "godwit-paths") { [self] in
                    let missing = paths.first { !exists($0) }
                    end()
                    limit.cancel()
                    answer.give(missing)
                }
            } catch {
                end()
                limit.cancel()
                answer.give(nil)
            }
        }
    }

    private func begin() -> Bool {
        askers.withLock { count in
            guard count < Self.askerLimit else { return false }
            count += 1
            return true
        }
    }

    private func end() { askers.withLock { $0 -= 1 } }

    /// What comes first counts.
    private final class Answer: Sendable {
        private let waiting: Mutex<CheckedContinuation<String?, Never>?>
        init(_ continuation: CheckedContinuation<String?, Never>) { waiting = Mutex(continuation) }

        func give(_ missing: String?) {
            let continuation = waiting.withLock { waiting in
                defer { waiting = nil }
                return waiting
            }
            continuation?.resume(returning: missing)
        }
    }
}
