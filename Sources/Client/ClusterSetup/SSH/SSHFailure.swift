import ClusterFile
import ClusterModel
import LinuxSystem

/// Why a script did not succeed on a machine, from what `ssh` has printed.
struct SSHFailure: Error, Equatable {
    enum Kind: Equatable {
        /// No connection was made, which may pass.
        case unreachable
        /// The host key, the login or `sudo` was refused, which passes only while the machine boots.
        case refused
        /// The script has begun.
        case failed
    }

    var kind: Kind
    var text: String

    /// The exit status with which `ssh` reports its own errors.
    private static let ownStatus = ProcessExit.exited(code: 255)

    init(_ kind: Kind, _ text: String) {
        self.kind = kind
        self.text = text
    }

    init(exit: ProcessExit, hasBegun: Bool, printed: String, host: Host) {
        let said = Self.summary(of: printed)
        let login = "ssh " + (host.ssh.port.map { "-p \($0) " } ?? "") + (host.ssh.user.map { "\($0)@" } ?? "")
        let (place, byHand) = (host.ssh.description, "'\(login)\(host.ssh.host)'")
        if hasBegun {
            let lost = "the connection to \(place) was lost; run the command again"
            self.init(.failed, exit == Self.ownStatus ? lost : said.isEmpty ? "a step has ended with \(exit)" : said)
        } else if exit != Self.ownStatus {
            self.init(
                .refused,
                "cannot run bash as root on \(place) (\(said)); log in as root, or allow sudo without a password"
            )
        } else if printed.contains("Host key verification failed") {
            self.init(.refused, Self.hostKeyAdvice(printed, host, byHand: byHand))
        } else if printed.contains("Permission denied (") {
            self.init(
                .refused,
                "\(place) refuses the login (\(said)); check ssh.user and ssh.key, and add a key that has a passphrase "
                    + "to ssh-agent"
            )
        } else {
            self.init(.unreachable, "ssh does not reach \(place) (\(said)); check that \(byHand) works")
        }
    }

    private static func hostKeyAdvice(_ printed: String, _ host: Host, byHand: String) -> String {
        guard host.hostKeys.isEmpty else {
            return
                "\(host.ssh) does not have the expected host key, so it may be another machine; nothing was sent to it"
        }
        guard !printed.contains("HAS CHANGED") else {
            return "the host key of \(host.ssh) has changed, so it may be another machine; if it was reinstalled, "
                + "remove the old key with 'ssh-keygen -R'"
        }
        return "the host key of \(host.ssh) is not known; check and store it with \(byHand), give it as the node's "
            + "hostKey, or set ssh.acceptNewKeys"
    }

    /// The end of a program's output as one line, without ssh's remarks on shared connections.
    private static func summary(of printed: String) -> String {
        let lines = printed.split(whereSeparator: \.isNewline)
            .filter { !$0.hasPrefix("ControlSocket") && !$0.hasPrefix("mux_client") }
        let words = lines.flatMap { $0.split(whereSeparator: \.isWhitespace) }
        return escapingControls(String(words.joined(separator: " ").suffix(2000)))
    }
}
