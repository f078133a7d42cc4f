import Glibc
import Synchronization
import TLS

/// Preloads the most likely identity file on another thread, to shorten a command's start.
package final class PreloadedIdentity: Sendable {
    private enum State {
        case unread
        case read(IdentityBundle, TLSContext)
        case consumed
    }

    private let path: String?
    private let state = Mutex(State.unread)

    /// If `likelyPath` is nil, the default identity file of ``Credentials`` is used.
    package init(likelyPath: String?, environment: (String) -> String? = environmentVariable) {
        path = likelyPath ?? Credentials.defaultIdentityPath(environment)
    }

    /// Reads the file, blocking its thread; errors are ignored here, and reported when the identity is needed.
    func read() {
        var status = stat()
        // Opening a pipe or a device can have side effects.
        guard let path, unsafe stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return }
        state.withLock { state in
            guard case .unread = state, let bundle = try? IdentityBundle.load(path),
                let tls = try? TLSContext(.client, bundle)
            else { return }
            state = .read(bundle, tls)
        }
    }

    /// Returns the identity if it is from the wanted file; waits for a `read` in progress.
    ///
    /// It is returned only once, because the file may be renewed before a later connection.
    func take(_ requestedPath: String) -> (bundle: IdentityBundle, tls: TLSContext)? {
        guard requestedPath == path else { return nil }
        return state.withLock { state in
            defer { state = .consumed }
            return if case .read(let bundle, let tls) = state { (bundle, tls) } else { nil }
        }
    }
}
