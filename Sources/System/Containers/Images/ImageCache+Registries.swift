import AccessRules
internal import JobModel
internal import FoundationEssentials
internal import LinuxSystem
internal import Synchronization
internal import Waiting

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
                        // A job does not wait for retries if the node has a copy that it may use.
                        digest = try await withRetries(
                            ImageDownload.backoff,
                            attempts: fallback == nil ? ImageDownload.attemptLimit : 1,
                            if: { ($0 as? ContainerError).flatMap(RegistryFault.init)?.isTransient == true }
                        ) { try await manifestDigest(of: source, named: reference, in: temporary, options, access) }
                    }
                    if let cachedEntry, cachedEntry.digest == digest { return cachedEntry.image }
                }
                let policy = try access.rule?.skopeoOptions(in: temporary) ?? []
                // Signatures are removed after skopeo has checked them, because an OCI layout cannot hold them.
                let arguments = policy + ["copy", "--quiet", "--remove-signatures", "--override-os", "linux"] + options
                let image = try await ThreadExecutor.run {
                    try await self.download(reference, by: arguments + [source], into: temporary, access)
                }
                let entry = referenceEntry(of: reference, access)
                let addresses = await onThread { RegistryEndpoint(reference)?.resolve() ?? [] }
                let lines = [image.key.rawValue, digest ?? ""] + addresses
                bestEffort("record a pulled image") {
                    try FileSystem.writeAtomically(entry.header + lines.joined(separator: "\n"), to: entry.path)
                }
                return recordingDigest(digest, of: image)
            } catch let error as ContainerError {
                if let rejection = access.rule?.rejection(of: reference, in: error) { throw rejection }
                // If the registry is overloaded, use the cached copy. Other nodes would query the same registry and add
                // to its load.
                guard RegistryFault(error)?.isOverload == true, let fallback else { throw error }
                return fallback
            }
        }
    }

    /// Downloads the layers that this node lacks, and unpacks the image; `arguments` lack only skopeo's destination.
    private nonisolated func download(
        _ reference: String,
        by arguments: [String],
        into temporary: String,
        _ access: ImageAccess
    ) async throws -> PreparedImage {
        // skopeo's other transports read local files, whose blobs are not for other users.
        let blobs = try BlobCache(
            folder: reference.hasPrefix("docker://") ? blobFolder : temporary + "/unshared",
            for: reference,
            access: access
        )
        var placeholders = try withErrorContext("linking downloaded layers") { () throws(SystemError) in
            try blobs.linkKnownBlobs(in: temporary + "/blobs/sha256")
        }
        let copy = arguments + ["oci:\(temporary):image"]
        let began = ContinuousClock.now
        // Each further round has fewer placeholders.
        while true {
            try await ImageDownload(
                of: reference,
                into: temporary,
                blobs: blobs,
                stallLimit: stallLimit,
                access: access
            )
            .run(hasAnswered: Self.digest(in: reference) == nil) {
                try await self.runSkopeo(copy, for: reference, access, timeout: ImageDownload.attemptTimeout)
            }
            if .now - began > ImageDownload.firstReportDelay { await access.reportProgress?("unpacking") }
            var layout = try OCILayout(folder: temporary, name: reference)
            layout.placeholders = placeholders
            let digests = try layout.image("image").manifest.layers.map(\.digest)
            do {
                let image = try await ImageUnpacker(cache: self).unpack(layout, reference: "image")
                if image.layers != nil { bestEffort("remove unpacked blobs") { try blobs.release(digests) } }
                return image
            } catch let missing as ImageUnpacker.MissingBlobs {
                placeholders.subtract(missing.digests)
                for digest in missing.digests { try FileSystem.removeAll(layout.blob(digest)) }
            } catch let error as ContainerError where error.code == .imageInvalid || error.code == .diskFull {
                bestEffort("remove unusable blobs") { try blobs.discard(digests) }
                throw error
            }
        }
    }

    /// How long one attempt may stall; all attempts together take `images.pullTimeout`.
    nonisolated var stallLimit: Duration {
        max(configuration.imageTimeout / ImageDownload.attemptLimit, .seconds(5))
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
    func login(
        to reference: String,
        _ access: ImageAccess,
        in folder: String
    ) async throws -> (options: [String], logins: [UInt8]?) {
        guard let login = access.login else { return ([], nil) }
        let content = try ImageAccess.authFile(try await login.value(), for: access.loginReference ?? reference)
        try FileSystem.writeAtomically(content, to: folder + "/logins.json", mode: 0o600)
        return (["--authfile", folder + "/logins.json"], content)
    }

    /// The image that this node last pulled for a reference with the same credentials.
    func lastPulledImage(of reference: String, _ access: ImageAccess) -> PreparedImage? {
        cached(reference, access)?.image
    }

    /// The cached image and the digest that it was pulled with; nil if the job may not reach its registry.
    ///
    /// The digest is stored per reference, because two tags can give the same image under different digests.
    private func cached(_ reference: String, _ access: ImageAccess) -> (image: PreparedImage, digest: String?)? {
        let entry = referenceEntry(of: reference, access)
        guard let text = try? FileSystem.readText(entry.path), text.hasPrefix(entry.header) else { return nil }
        let lines = text.dropFirst(entry.header.count).split(separator: "\n").map(String.init)
        let addresses = Array(lines.dropFirst(2))
        if RegistryEndpoint(reference)?.isRefused(by: access, recorded: addresses) == true { return nil }
        return lines.first.flatMap { stored(ImageKey(rawValue: $0)) }.map { ($0, lines.dropFirst().first) }
    }

    /// The path and header of a reference's cache entry.
    ///
    /// The path is only a hash, so the header repeats the full reference to detect a deliberate hash collision.
    private func referenceEntry(of reference: String, _ access: ImageAccess) -> (path: String, header: String) {
        let header = "\(access.cacheScope)\n\(reference)\n"
        return ("\(folder)/registry-\(fingerprint(header))", header)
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
    static func digest(in reference: String) -> String? {
        guard reference.hasPrefix("docker://"), let at = reference.lastIndex(of: "@") else { return nil }
        return String(reference[reference.index(after: at)...])
    }

    /// Fetches the current digest of a reference's manifest, without downloading any layer.
    func manifestDigest(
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
        let name = Self.documentName(hasLayers: image.layers != nil)
        if let document = try? JSONEncoder().encode(image) {
            bestEffort("record an image's digest") {
                try FileSystem.writeAtomically(Array(document), to: "\(folder)/\(image.key)/\(name)")
            }
        }
        return image
    }

    /// Says in plain words why a registry has refused a pull; any other error keeps skopeo's words.
    static func fetchCause(_ complaint: String) -> String {
        let line = lastErrorLine(of: complaint)
        let missing = ["manifest unknown", "name unknown", "StatusCode: 404", "HTTP status: 404", "parsing HTTP 404"]
        if missing.contains(where: { line.contains($0) }) { return "the registry has no such image or tag." }
        // Registries do not tell strangers whether a private image exists.
        let denied = ["access to the resource is denied", "authentication required", "StatusCode: 401"]
        guard denied.contains(where: { line.contains($0) }) else { return line }
        return "the registry has no such image, or requires a login that may read it."
    }

    static func fetchRemedy(_ reference: String) -> String {
        let remedy =
            "Check the image's name and tag. For a private image, store USER:PASSWORD with `godwit secret set`, and "
            + "name that secret in `registryLogin` of a job file."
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
    nonisolated func runSkopeo(
        _ arguments: [String],
        for name: String,
        _ access: ImageAccess,
        timeout: Duration? = nil
    ) async throws -> ProgramResult {
        let lastRefusal = LastRefusal()
        let result: ProgramResult
        do {
            result = try await Tool(configuration.skopeo, package: "skopeo").run(
                Self.withPolicy(arguments),
                // The environment configures proxies, certificates and credential helpers.
                environment: Self.skopeoEnvironment,
                mayConnect: access.connectionRefusal.map { check in { @Sendable in lastRefusal.allows(check($0, $1)) }
                },
                timeout: timeout ?? stallLimit
            )
        } catch let error as ContainerError where error.code == .timedOut && timeout == nil {
            throw RegistryFault.stallError(of: name, for: stallLimit)
        }
        if result.isSuccess { return result }
        let complaint = result.errorMessage
        if reportsFullDisk(complaint) { throw diskFullError("fetching \(name)") }
        if complaint.contains("connect: permission denied"), let refusal = lastRefusal.text.withLock({ $0 }) {
            throw ContainerError(.pathRefused, "The image \(name) was not fetched: \(refusal).", remedy: "")
        }
        var error = ContainerError(
            .imageMissing,
            "The image \(name) could not be fetched: \(Self.fetchCause(complaint))",
            remedy: Self.fetchRemedy(name),
            details: complaint
        )
        if let fault = RegistryFault(error) {
            error.remedy = fault == .unreachable ? "\(error.remedy) \(fault.remedy)" : fault.remedy
        }
        throw error
    }
}

/// Records why a connection of skopeo or git was blocked, since the program itself sees only "permission denied".
final class LastRefusal: Sendable {
    let text = Mutex<String?>(nil)

    func allows(_ refusal: String?) -> Bool {
        text.withLock { $0 = refusal ?? $0 }
        return refusal == nil
    }
}
