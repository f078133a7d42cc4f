import AccessRules
internal import JobModel
internal import FoundationEssentials
internal import LinuxSystem
internal import Synchronization

extension ImageCache {
    /// Pulls an image, unless the cached copy is current or the pull policy accepts it.
    func pull(_ reference: String, _ access: ImageAccess) async throws -> PreparedImage {
        let cachedEntry = cached(reference, access)
        let named = Self.digest(in: reference)
        // An image that is named by digest never changes.
        if let cachedEntry, access.pull == .missing || access.pull == .newer && named != nil {
            return cachedEntry.image
        }
        let fallback = access.pull == .always ? nil : cachedEntry?.image
        return try await inTemporaryFolder { temporary in
            try FileSystem.createFolder(temporary, mode: 0o700)
            let (options, logins) = try await login(to: reference, access, in: temporary)
            // Without a digest, keep the reference as written, because a signature may be bound to the tag.
            let source = named.flatMap { Self.referenceByDigest(.registry(reference: reference), $0) } ?? reference
            do {
                // Read the digest before the download, so that the next job pulls again if the tag moves meanwhile.
                var digest = named
                if reference.hasPrefix("docker://"), named == nil || cachedEntry != nil {
                    let answer = await access.probe?(source, logins)
                    if answer == .unavailable, let fallback { return fallback }
                    if case .digest(let current) = answer {
                        digest = current
                    } else {
                        digest = try await manifestDigest(of: source, named: reference, in: temporary, options, access)
                    }
                    if let cachedEntry, cachedEntry.digest == digest { return cachedEntry.image }
                }
                let policy = try access.rule?.skopeoOptions(in: temporary) ?? []
                // Signatures are removed after skopeo has checked them, because an OCI layout cannot hold them.
                let arguments = policy + ["copy", "--quiet", "--remove-signatures", "--override-os", "linux"] + options
                try await runSkopeo(arguments + [source, "oci:\(temporary):image"], for: reference, access)
                let image = try await ImageUnpacker(cache: self).unpack(
                    OCILayout(folder: temporary, name: reference),
                    reference: nil
                )
                let entry = referenceEntry(of: reference, access)
                bestEffort("record a pulled image") {
                    try FileSystem.writeAtomically("\(entry.header)\(image.key)\n\(digest ?? "")", to: entry.path)
                }
                return recordingDigest(digest, of: image)
            } catch let error as ContainerError {
                if let rejection = access.rule?.rejection(of: reference, in: error) { throw rejection }
                // If the registry is overloaded, use the cached copy. Other nodes would query the same registry and add
                // to its load.
                guard Self.isOverloaded(error), let fallback else { throw error }
                return fallback
            }
        }
    }

    /// Appends the tag's current digest to a reference, without downloading any layer.
    package func pinned(_ reference: String, _ access: ImageAccess) async throws -> String {
        guard reference.hasPrefix("docker://"), Self.digest(in: reference) == nil else { return reference }
        return try await inTemporaryFolder { temporary in
            try FileSystem.createFolder(temporary, mode: 0o700)
            let (options, logins) = try await login(to: reference, access, in: temporary)
            if case .digest(let digest) = await access.probe?(reference, logins) { return "\(reference)@\(digest)" }
            return try await reference + "@"
                + manifestDigest(of: reference, named: reference, in: temporary, options, access)
        }
    }

    /// Writes skopeo's auth file into a folder, and returns skopeo's options and the file's content.
    private func login(
        to reference: String,
        _ access: ImageAccess,
        in folder: String
    ) async throws -> (options: [String], logins: [UInt8]?) {
        guard let login = access.login else { return ([], nil) }
        let content = try ImageAccess.logins(try await login.value(), for: reference)
        try FileSystem.writeAtomically(content, to: folder + "/logins.json", mode: 0o600)
        return (["--authfile", folder + "/logins.json"], content)
    }

    /// The image that this node last pulled for a reference with the same credentials.
    func copy(of reference: String, _ access: ImageAccess) -> PreparedImage? { cached(reference, access)?.image }

    /// The cached image and the digest that it was pulled with.
    ///
    /// The digest is stored per reference, because two tags can give the same image under different digests.
    private func cached(_ reference: String, _ access: ImageAccess) -> (image: PreparedImage, digest: String?)? {
        let entry = referenceEntry(of: reference, access)
        guard let text = try? FileSystem.readText(entry.path), text.hasPrefix(entry.header) else { return nil }
        let lines = text.dropFirst(entry.header.count).split(separator: "\n").map(String.init)
        return lines.first.flatMap { stored(ImageKey(rawValue: $0)) }.map { ($0, lines.dropFirst().first) }
    }

    /// The path and header of a reference's cache entry.
    ///
    /// The path is only a hash, so the header repeats the full reference to detect a deliberate hash collision.
    private func referenceEntry(of reference: String, _ access: ImageAccess) -> (path: String, header: String) {
        let header = "\(access.cacheScope)\n\(reference)\n"
        return ("\(folder)/registry-\(fingerprint(header))", header)
    }

    /// Whether the registry was unreachable or overloaded, as opposed to rejecting the request.
    static func isRegistryUnavailable(_ error: ContainerError) -> Bool {
        isOverloaded(error)
            || ["pinging container registry", "dial tcp"].contains { error.details?.contains($0) == true }
    }

    /// Whether the registry or its token server answered with 429 or 5xx; skopeo versions word this differently.
    static func isOverloaded(_ error: ContainerError) -> Bool {
        let statuses = ["HTTP status: ", "status code from registry ", "StatusCode: ", "error parsing HTTP "]
        let signs = ["toomanyrequests: ", "too many requests"] + statuses.flatMap { [$0 + "429", $0 + "5"] }
        return signs.contains { error.details?.contains($0) == true }
    }

    /// Builds a reference by digest; nil unless the source is a registry.
    ///
    /// The tag is removed, because skopeo rejects a tag beside a digest.
    static func referenceByDigest(_ source: JobSpecification.ImageSource, _ digest: String) -> String? {
        guard case .registry(let reference) = source, reference.hasPrefix("docker://") else { return nil }
        var name = reference[..<(reference.lastIndex(of: "@") ?? reference.endIndex)]
        if let slash = name.lastIndex(of: "/"), let colon = name[slash...].lastIndex(of: ":") { name = name[..<colon] }
        return "\(name)@\(digest)"
    }

    /// The digest in a registry reference, if it has one.
    private static func digest(in reference: String) -> String? {
        guard reference.hasPrefix("docker://"), let at = reference.lastIndex(of: "@") else { return nil }
        return String(reference[reference.index(after: at)...])
    }

    /// Fetches the current digest of a reference's manifest, without downloading any layer.
    private func manifestDigest(
        of reference: String,
        named name: String,
        in folder: String,
        _ options: [String],
        _ access: ImageAccess
    ) async throws -> String {
        let manifest = try await runSkopeo(["inspect", "--raw"] + options + [reference], for: name, access)
        try FileSystem.writePlain(manifest.output, to: folder + "/manifest")
        return try await runSkopeo(["manifest-digest", folder + "/manifest"], for: name, access).outputText
    }

    /// Stores the registry's digest with an image; if the write fails, the next pull looks it up again.
    func recordingDigest(_ digest: String?, of image: PreparedImage) -> PreparedImage {
        guard let digest, digest != image.registryDigest else { return image }
        var image = image
        image.registryDigest = digest
        if let document = try? JSONEncoder().encode(image) {
            bestEffort("record an image's digest") {
                try FileSystem.writeAtomically(Array(document), to: "\(folder)/\(image.key)/image.json")
            }
        }
        return image
    }

    static func fetchRemedy(_ reference: String) -> String {
        let remedy =
            "Check the reference with `skopeo inspect \(reference)` on this node; "
            + "for a private registry name a secret in `registryLogin`, or log in there as root with "
            + "`skopeo login --authfile \(Privileges.current.isRoot ? "/root" : "~")/.config/containers/auth.json`."
        // `images/tool` means Docker Hub, but the user may have meant a relative path.
        guard let name = URLParts(reference, scheme: "docker")?.afterScheme,
            let host = name.split(separator: "/").first, host.count < name.count,
            !host.contains("."), !host.contains(":")
        else { return remedy }
        return "\(remedy) If it is a file or folder, write ./\(name)."
    }

    /// Adds the bundled signature policy if the node has none, because skopeo requires one.
    static func withPolicy(_ arguments: [String]) -> [String] {
        guard !arguments.contains("--policy"),
            let policy = BundledPrograms.substitute(for: "/etc/containers/policy.json")
        else { return arguments }
        return ["--policy", policy] + arguments
    }

    private static var skopeoEnvironment: [String] {
        var environment = ProcessRunner.environment
        // In a rootless agent's user namespace skopeo sees itself as root, and would fail to read /run/containers.
        if Privileges.current.namespace != nil, ProcessRunner.environmentVariable("XDG_RUNTIME_DIR") == nil {
            environment.append("XDG_RUNTIME_DIR=" + (ProcessRunner.environmentVariable("HOME") ?? "/"))
        }
        guard let certificates = BundledPrograms.certificates else { return environment }
        let file = ProcessRunner.environmentVariable("SSL_CERT_FILE") ?? certificates
        // skopeo needs `PATH` to find gpg.
        return environment.filter { !$0.hasPrefix("PATH=") && !$0.hasPrefix("SSL_CERT_FILE=") }
            + ["PATH=\(Tool.searchPath)", "SSL_CERT_FILE=\(file)"]
    }

    @discardableResult
    private func runSkopeo(_ arguments: [String], for name: String, _ access: ImageAccess) async throws -> ProgramResult
    {
        let lastRefusal = LastRefusal()
        let result = try await Tool(configuration.skopeo, package: "skopeo").run(
            Self.withPolicy(arguments),
            // The environment configures proxies, certificates and credential helpers.
            environment: Self.skopeoEnvironment,
            mayConnect: access.connectionRefusal.map { check in { @Sendable in lastRefusal.allows(check($0, $1)) } },
            timeout: timeout
        )
        if result.isSuccess { return result }
        let complaint = result.errorMessage
        if reportsFullDisk(complaint) { throw diskFull("fetching \(name)") }
        if complaint.contains("connect: permission denied"), let refusal = lastRefusal.text.withLock({ $0 }) {
            throw ContainerError(.pathRefused, "The image \(name) was not fetched: \(refusal).", remedy: "")
        }
        var error = ContainerError(
            .imageMissing,
            "The image \(name) could not be fetched: \(lastErrorLine(of: complaint))",
            remedy: Self.fetchRemedy(name),
            details: complaint
        )
        if Self.isOverloaded(error) {
            error.remedy =
                "The registry is overloaded or limits the rate of pulls. Try again later, or name a secret in "
                + "`registryLogin` for a higher limit."
        }
        throw error
    }
}

/// Records why one of skopeo's connections was blocked, since skopeo itself sees only "permission denied".
private final class LastRefusal: Sendable {
    let text = Mutex<String?>(nil)

    func allows(_ refusal: String?) -> Bool {
        text.withLock { $0 = refusal ?? $0 }
        return refusal == nil
    }
}
