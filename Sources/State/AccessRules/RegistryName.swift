import ClusterModel

/// The parts of a `docker://` reference, with Docker's defaults.
package struct RegistryName {
    /// The registry's domain, with its port if the reference has one.
    package let domain: String
    /// The path below the domain, without a tag or digest.
    package let repository: String
    /// A digest, or else a tag.
    package let version: String

    /// The host that serves the registry's API.
    package var host: String { domain == "docker.io" ? "registry-1.docker.io" : domain }

    /// Returns nil for another transport or an invalid name.
    package init?(_ reference: String) {
        guard let text = URLParts(reference, scheme: "docker")?.afterScheme, !text.contains(".."),
            text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "._-/:@".contains($0)) })
        else { return nil }
        let halves = text.split(separator: "@", maxSplits: 1)
        var parts = halves.first?.split(separator: "/") ?? []
        guard let last = parts.popLast()?.split(separator: ":", maxSplits: 1), let image = last.first else {
            return nil
        }
        let hasDomain = parts.first.map { $0 == "localhost" || $0.contains(".") || $0.contains(":") } ?? false
        let written = hasDomain ? String(parts.removeFirst()) : "docker.io"
        domain = written == "index.docker.io" ? "docker.io" : written
        repository = (parts.isEmpty && domain == "docker.io" ? ["library", image] : parts + [image]).joined(
            separator: "/"
        )
        version = String(halves.dropFirst().first ?? last.dropFirst().first ?? "latest")
    }
}
