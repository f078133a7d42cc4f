import ClusterModel

/// A bash script with its input, as they are sent to the standard input of `ssh`.
///
/// bash reads a pipe only as far as it has executed, so the script finds its input behind its last line. Neither
/// appears on a command line, on this computer or on the machine.
struct RemoteScript: Sendable {
    /// The script's first output, which tells a failure of the script from one of the login.
    static let marker = "godwit: the script has begun"

    /// The same for every script, and simple enough for any login shell.
    static let remoteCommand = #"sh -c 'test "$(id -u)" = 0 || exec sudo -n bash -s; exec bash -s'"#

    let bytes: [UInt8]

    /// bash runs nothing of `command` before it has read the closing brace, so a script that is cut off does nothing.
    init(definitions: String = "", command: String, input: [UInt8] = []) {
        bytes = Array("echo '\(Self.marker)'\n\(definitions)\n{\n\(command)\nexit\n}\n".utf8) + input
    }

    /// What the script has printed, without what the login has printed before; nil if it has not begun.
    static func output(in bytes: [UInt8]) -> String? {
        guard let found = bytes.firstRange(of: Array((marker + "\n").utf8)) else { return nil }
        return String(decoding: bytes[found.upperBound...], as: UTF8.self)
    }

    /// Quotes texts as literal words for a POSIX shell.
    static func quoting(_ words: [String]) -> String {
        words.map(\.quotedForShell).joined(separator: " ")
    }
}
