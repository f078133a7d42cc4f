import Glibc

/// Serializes a Unix user's `sbatch --dependency=singleton` calls on this machine, so each sees the previous job.
struct SingletonLock {
    static var path: String { "/tmp/.godwit-singleton-\(geteuid())" }

    private let descriptor: Int32

    /// Takes the lock, trying every 50 ms; returns nil if the file cannot be locked within a minute.
    init?(sleep: (Duration) async throws -> Void) async {
        descriptor = unsafe open(Self.path, O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return nil }
        for _ in 0..<1200 {
            if flock(descriptor, LOCK_EX | LOCK_NB) == 0 { return }
            guard errno == EWOULDBLOCK, (try? await sleep(.milliseconds(50))) != nil else { break }
        }
        release()
        return nil
    }

    func release() { close(descriptor) }
}
