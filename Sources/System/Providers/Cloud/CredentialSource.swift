internal import HTTPClient
internal import Glibc
internal import LinuxSystem

/// The location of a cloud provider's credentials.
///
/// They are kept apart from its settings, because settings are displayed and copied.
package enum CredentialSource: Sendable, CustomStringConvertible, CustomReflectable {
    /// A file that is reread for each call, so that credentials can be rotated while the agent runs.
    case file(String)
    case environment([String: String])

    package var description: String { if case .file(let path) = self { path } else { "the environment" } }

    /// An empty mirror, so that printing a provider cannot leak its credentials.
    package var customMirror: Mirror { Mirror(self, children: []) }

    /// Reads a file's lines, and throws if anyone but its owner can read or write it.
    static func lines(of path: String) throws(ProviderError) -> [String] {
        var status = stat()
        var bytes: [UInt8] = []
        let limit = 64 << 10
        do throws(SystemError) {
            // O_NONBLOCK keeps the open from hanging if the path is a FIFO. The checks use the descriptor, so they
            // apply to the file that is read.
            let file = try OwnedDescriptor(opening: path, O_RDONLY | O_NONBLOCK)
            guard unsafe fstat(file.rawValue, &status) == 0 else { throw SystemError.last("stat", path) }
            if status.st_mode & S_IFMT == S_IFREG { bytes = try file.read(upTo: limit) }
        } catch {
            throw ProviderError(.refused, "cannot read credentials from \(path): \(SystemError.text(of: error.code))")
        }
        guard status.st_mode & S_IFMT == S_IFREG, bytes.count < limit else {
            throw ProviderError(
                .refused,
                "\(path) is not a regular file smaller than 64 KiB; name the file with the credentials"
            )
        }
        guard status.st_mode & 0o066 == 0 else {
            throw ProviderError(.refused, "other users can read or change \(path); run chmod 600 on it")
        }
        return String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline).map { trimmed($0) }
    }
}
