import ControlAPI
import Glibc
import LinuxSystem
import NIOCore
import Synchronization

/// Prints the one-time login links of a single-user server (`--local`).
final class LoginLinkPrinter: Sendable {
    private let state: Mutex<(base: String, opensBrowser: Bool, file: String?)>
    private let destination: String

    init(opensBrowser: Bool, workspace: String?) {
        state = Mutex(("", opensBrowser, nil))
        destination = workspace.map { "&workspace=\($0)" } ?? ""
    }

    func setAddress(_ address: SocketAddress) {
        let host = address.protocol == .inet6 ? "[::1]" : "127.0.0.1"
        state.withLock { $0.base = "http://\(host):\(address.port ?? 0)/" }
    }

    @Sendable func show(token: String) {
        state.withLock { state in
            let link = "\(state.base)#token=\(token)\(destination)"
            send(link + "\n", to: STDOUT_FILENO)
            if let used = state.file.take() { try? FileSystem.removeAll(used) }
            if state.opensBrowser { state.file = Self.open(link) }
            state.opensBrowser = false
        }
    }

    /// Opens a link in the browser through a private redirect file, and returns the file's path.
    ///
    /// Passing the link as an argument would expose its token to other users.
    private static func open(_ link: String) -> String? {
        // Use a visible file in the home folder, because a browser installed as a snap cannot read hidden files or
        // /tmp.
        guard let home = environmentVariable("HOME"),
            ["DISPLAY", "WAYLAND_DISPLAY", "BROWSER"].contains(where: { environmentVariable($0) != nil })
        else { return nil }
        let file = home + "/godwit-web-open.html"
        let page = #"<!doctype html><title>Godwit</title><meta http-equiv="refresh" content="0;url=\#(link)">"#
        guard (try? FileSystem.writeAtomically(page, to: file, mode: 0o600)) != nil else { return nil }
        ProcessRunner.openBrowser(file)
        return file
    }
}
