import ClusterModel

/// A folder at a branch, tag or commit of a git repository, written as Docker does: `URL#REFERENCE:FOLDER`.
///
/// Only HTTP and HTTPS are accepted. Git's other transports read the node's files, run programs, or use its keys.
package struct GitSource: Sendable, Codable, Equatable, CustomStringConvertible {
    /// The repository's URL, without credentials and without a query.
    package let repository: String
    /// A branch, a tag, a name below `refs/`, or a full commit ID; nil stands for the default branch.
    package var reference: String?
    /// A relative path without `.` and `..`; nil stands for the whole repository.
    package let folder: String?

    /// Reads a URL; the error never quotes it, because it may hold a password.
    package init(text: String) throws(GitError) {
        let parts = text.unicodeScalars.split(separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
        repository = String(parts[0])
        guard text.utf8.count <= 4096, URLParts(repository)?.isHTTP == true else {
            throw GitError(
                "a git repository is fetched only over HTTP; write https://HOST/PATH#BRANCH, and put a token for a "
                    + "private one into the secret of `login`"
            )
        }
        guard let url = URLParts(http: repository), !repository.contains("?"),
            url.authority.allSatisfy({ $0.isLetter || $0.isNumber || "-._:[]".contains($0) })
        else {
            throw GitError(
                "a repository's URL has only a host, a port and a path, in ASCII without spaces; a user name or "
                    + "token belongs into the secret of `login`"
            )
        }
        let fragment = parts.dropFirst().flatMap {
            $0.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        }
        reference = fragment.first.flatMap { $0.isEmpty ? nil : String($0) }
        guard reference.map(Self.isReference) != false else {
            throw GitError("after #, write the name of a branch or tag, or the full ID of a commit")
        }
        let path = fragment.dropFirst().flatMap { $0.split(separator: "/") }.map(String.init).filter { $0 != "." }
        guard !path.contains(".."), !path.contains(where: { $0.unicodeScalars.contains(where: \.isControl) }) else {
            throw GitError("after the colon, write a folder of the repository, without ..")
        }
        folder = path.isEmpty ? nil : path.joined(separator: "/")
    }

    /// The reference, if it is the full ID of a commit.
    package var commit: String? { reference.flatMap { Self.isCommit($0) ? $0 : nil } }

    package var description: String {
        let fragment = (reference ?? "") + (folder.map { ":\($0)" } ?? "")
        return fragment.isEmpty ? repository : "\(repository)#\(fragment)"
    }

    /// Whether a text is meant as a repository and not as a local folder, even if it is not a valid one.
    package static func isURL(_ text: String) -> Bool { URLParts(text) != nil || text.hasPrefix("git@") }

    /// Whether a text is the full ID of a commit.
    package static func isCommit(_ text: String) -> Bool {
        text.utf8.count == 40 && text.utf8.allSatisfy("0123456789abcdef".utf8.contains)
    }

    /// The rules of git-check-ref-format(1) that keep a name from being an option, a pattern or a refspec.
    private static func isReference(_ text: String) -> Bool {
        !"-+/".utf8.contains(text.utf8.first ?? 0) && !text.contains("..") && !text.contains("@{")
            && text.utf8.allSatisfy { $0 > 32 && $0 != 127 && !"~^:?*[\\".utf8.contains($0) }
    }
}

/// Why a repository cannot be used.
package struct GitError: Error, Equatable, CustomStringConvertible {
    /// The message with its remedy, without a full stop; it never contains a secret.
    package let description: String
    /// Whether a retry may succeed.
    package let isTransient: Bool

    package init(_ description: String, isTransient: Bool = false) {
        self.description = description
        self.isTransient = isTransient
    }
}
