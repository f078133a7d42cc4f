import Glibc
import Synchronization
import TLS

/// An identity file that a spare thread reads before the program knows whether it is the one that it needs.
package final class EarlyIdentity: Sendable {
    private enum State {
        case unread
        case read(IdentityBundle, TLSContext)
        case spent
    }

    private let path: String?
    private let state = Mutex(State.unread)

    /// Without a path it is the usual file, as for ``Credentials``.
    package init(likelyPath: String?, environment: (String) -> String? = environmentVariable) {
        path = likelyPath ?? Credentials.usualIdentityPath(environment)
    }

    /// Blocks its thread; what is wrong with the file is left for whoever needs it to find.
    func read() {
        var status = stat()
        // Merely to open a pipe or a device does something.
        guard let path, unsafe stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return }
        state.withLock { state in
            guard case .unread = state, let bundle = try? IdentityBundle.load(path),
                let tls = try? TLSContext(.client, bundle)
            else { return }
            state = .read(bundle, tls)
        }
    }

    /// What was read, if it is that file; waits for a `read` that is under way.
    ///
    /// Only once: by a later connection the file may have been renewed.
    func take(_ wanted: String) -> (bundle: IdentityBundle, tls: TLSContext)? {
        guard wanted == path else { return nil }
        return state.withLock { state in
            defer { state = .spent }
            return if case .read(let bundle, let tls) = state { (bundle, tls) } else { nil }
        }
    }
}
