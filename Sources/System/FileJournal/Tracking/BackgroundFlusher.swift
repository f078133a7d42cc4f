internal import LinuxSystem
internal import Synchronization

/// Flushes files to disk on background threads, so that a flush never delays the job's open calls.
final class BackgroundFlusher: Sendable {
    private let activeFlushes = Atomic(0)

    var isIdle: Bool { activeFlushes.load(ordering: .acquiring) == 0 }

    /// Starts flushing the files; after a failure, a restore detects the missing data and warns.
    func flush(_ files: [OpenFile]) {
        guard !files.isEmpty else { return }
        activeFlushes.add(1, ordering: .releasing)
        let work: @Sendable () -> Void = { [self] in
            for file in files { try? file.synchronize() }
            activeFlushes.subtract(1, ordering: .releasing)
        }
        do { try SystemThread.start(name: "godwit-flush", work) } catch { work() }
    }
}
