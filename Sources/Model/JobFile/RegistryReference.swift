package import JobModel

/// Parses image references: Docker-style names, and references with a skopeo transport.
///
/// The grammar of names is that of the distribution project (`reference/regexp.go`):
/// `[HOST[:PORT]/]PATH[:TAG][@DIGEST]`. A name without a host refers to Docker Hub. If it has no namespace either, it
/// refers to an official image: `python:3.12-slim` is `docker.io/library/python:3.12-slim`.
enum RegistryReference {
    /// The skopeo transports that refer to a file on the node.
    private static let fileTransports = ["dir", "docker-archive", "oci", "oci-archive"]
    private static let nameTransports = ["containers-storage", "docker-daemon"]

    /// The reference in skopeo's syntax; nil if `text` is invalid, or looks like a file name.
    static func skopeoReference(_ text: String) -> String? {
        let hasTransport =
            text.contains("://") || fileTransports.contains { text.hasPrefix("\($0):/") }
            || nameTransports.contains { text.hasPrefix("\($0):") }
        if hasTransport { return text }
        // A name such as `image.tar` is valid in a registry, but the user almost certainly means `./image.tar`.
        let endings = [".tar", ".tar.gz", ".tgz", ".sif", ".simg"]
        if endings.contains(where: { text.lowercased().hasSuffix($0) || text.lowercased().contains("\($0):") }) {
            return nil
        }
        return isName(text) ? "docker://\(text)" : nil
    }

    /// Whether `text` is a syntactically valid image name.
    private static func isName(_ text: String) -> Bool {
        let parts = text.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
        if parts.count > 1, !isDigest(parts[1]) { return false }
        var folders = parts[0].split(separator: "/", omittingEmptySubsequences: false)
        // A name has at most 255 bytes, and a tag 128.
        guard parts[0].utf8.count <= 255 + 128, let last = folders.popLast() else { return false }
        let name = last.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        if name.count > 1, !isTag(name[1]) { return false }
        if let first = folders.first, first == "localhost" || first.contains(where: { $0 == "." || $0 == ":" }) {
            guard isHost(first) else { return false }
            folders.removeFirst()
        }
        return (folders + [name[0]]).allSatisfy(isComponent)
    }

    private static func isHost(_ text: Substring) -> Bool {
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        if parts.count > 1, UInt16(parts[1]) == nil { return false }
        return parts[0].split(separator: ".", omittingEmptySubsequences: false).allSatisfy { label in
            !label.isEmpty && label.first != "-" && label.last != "-"
                && label.allSatisfy { isLetterOrDigit($0) || $0 == "-" }
        }
    }

    /// Whether a path component has only lower-case letters and digits, separated by `.`, `_`, `__` or hyphens.
    private static func isComponent(_ text: Substring) -> Bool {
        guard let first = text.first, let last = text.last, isLowercaseOrDigit(first), isLowercaseOrDigit(last) else {
            return false
        }
        let separators = text.split(whereSeparator: isLowercaseOrDigit)
        return separators.allSatisfy { $0 == "." || $0 == "_" || $0 == "__" || $0.allSatisfy { $0 == "-" } }
    }

    private static func isTag(_ text: Substring) -> Bool {
        guard let first = text.first, isLetterOrDigit(first) || first == "_" else { return false }
        return text.utf8.count <= 128 && text.allSatisfy { isLetterOrDigit($0) || "._-".contains($0) }
    }

    private static func isDigest(_ text: Substring) -> Bool {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        return parts.count == 2 && isComponent(parts[0]) && parts[1].utf8.count >= 32
            && parts[1].allSatisfy { $0.isASCII && $0.isHexDigit }
    }

    private static func isLowercaseOrDigit(_ character: Character) -> Bool {
        isLetterOrDigit(character) && !character.isUppercase
    }

    private static func isLetterOrDigit(_ character: Character) -> Bool {
        character.isASCII && (character.isLetter || character.isNumber)
    }
}

extension JobSpecification.ImageSource {
    /// Whether an image reference is independent of the working directory: a registry reference or an absolute path.
    package static func isAbsolute(_ text: String) -> Bool {
        text.utf8.count <= 1024 && !text.unicodeScalars.contains(where: \.isControl)
            && (text.hasPrefix("/") || RegistryReference.skopeoReference(text) != nil)
    }
}
