internal import ClusterModel
internal import FoundationEssentials
internal import LinuxSystem

// Images of registries, through skopeo.
extension ImageCache {
    /// Asks the registry, unless the job is content with this node's copy.
    func pull(_ reference: String, _ access: ImageAccess) async throws -> PreparedImage {
        if access.pull == .missing, let image = copy(of: reference, access) { return image }
        let digest = Self.digest(in: reference)
        let image = try await inTemporaryFolder { temporary in
            var options: [String] = []
            if let login = access.login {
                let logins = try ImageAccess.logins(try await login.value(), for: reference)
                try FileSystem.createFolder(temporary, mode: 0o700)
                try FileSystem.writeAtomically(logins, to: temporary + "/logins.json", mode: 0o600)
                options = ["--authfile", temporary + "/logins.json"]
            }
            // As it is written otherwise: a signature may have to be of that tag.
            let exact = digest.flatMap { Self.exactReference(.registry(reference: reference), $0) }
            try await fetch(exact ?? reference, named: reference, into: temporary, options)
            let image = try await unpack(OCILayout(folder: temporary, name: reference), reference: nil)
            // If the tag has moved meanwhile, this one gives another image later, which is not taken.
            let known = if let digest { digest } else { await registryDigest(of: reference, options) }
            return noting(known, of: image)
        }
        if copy(of: reference, access)?.key != image.key {
            let note = note(of: reference, access)
            try? FileSystem.writeAtomically(note.head + image.key.rawValue, to: note.path)
        }
        return image
    }

    /// What a reference meant when this node last asked with the same login.
    func copy(of reference: String, _ access: ImageAccess) -> PreparedImage? {
        let note = note(of: reference, access)
        guard let text = try? FileSystem.readText(note.path), text.hasPrefix(note.head) else { return nil }
        return stored(ImageKey(rawValue: String(text.dropFirst(note.head.count))))
    }

    /// The file says whose it is, since two can be made to have one fingerprint.
    private func note(of reference: String, _ access: ImageAccess) -> (path: String, head: String) {
        let head = "\(access.circle)\n\(reference)\n"
        return ("\(folder)/registry-\(fingerprint(head))", head)
    }

    /// Whether a failure says that no registry answered, as opposed to one that said no.
    static func isUnanswered(_ error: ContainerError) -> Bool {
        error.details?.contains("pinging container registry") == true
    }

    /// The reference by which a registry gives the image of this digest only; nil for other sources.
    ///
    /// It has no tag: that says nothing beside a digest, and skopeo refuses it there.
    static func exactReference(_ source: JobSpecification.ImageSource, _ digest: String) -> String? {
        guard case .registry(let reference) = source, reference.hasPrefix("docker://") else { return nil }
        var name = reference[..<(reference.lastIndex(of: "@") ?? reference.endIndex)]
        if let slash = name.lastIndex(of: "/"), let colon = name[slash...].lastIndex(of: ":") { name = name[..<colon] }
        return "\(name)@\(digest)"
    }

    /// The digest that a reference to a registry names; nil when it names none.
    private static func digest(in reference: String) -> String? {
        guard reference.hasPrefix("docker://"), let at = reference.lastIndex(of: "@") else { return nil }
        return String(reference[reference.index(after: at)...])
    }

    /// What the registry calls the image that the reference means now; nil when that cannot be found out, or the source
    /// is no registry.
    private func registryDigest(of reference: String, _ options: [String]) async -> String? {
        guard reference.hasPrefix("docker://") else { return nil }
        let result = try? await Tool(skopeo, package: "skopeo").run(
            ["inspect", "--no-tags", "--override-os", "linux", "--format", "{{.Digest}}"] + options + [reference],
            // Proxies, certificates and credential helpers are set there.
            environment: ProcessRunner.environment,
            timeout: timeout
        )
        guard let result, result.isSuccess else { return nil }
        return result.outputText.split(whereSeparator: \.isWhitespace).first.map(String.init)
    }

    /// Keeps what the registry calls an image with it; one that cannot be kept is found out again by the next who asks.
    func noting(_ digest: String?, of image: PreparedImage) -> PreparedImage {
        guard let digest, digest != image.registryDigest else { return image }
        var image = image
        image.registryDigest = digest
        if let document = try? JSONEncoder().encode(image) {
            try? FileSystem.writeAtomically(Array(document), to: "\(folder)/\(image.key)/image.json")
        }
        return image
    }

    static func fetchRemedy(_ reference: String) -> String {
        let remedy =
            "Check the reference with `skopeo inspect \(reference)` on this node; "
            + "for a private registry name a secret in `registryLogin`, or log in there with `skopeo login`."
        // `images/tool` is a name at Docker Hub, and a path whose beginning was left out.
        let name = reference.dropFirst("docker://".count)
        guard reference.hasPrefix("docker://"), let host = name.split(separator: "/").first, host.count < name.count,
            !host.contains("."), !host.contains(":")
        else { return remedy }
        return "\(remedy) If it is a file or folder, write ./\(name)."
    }

    private func fetch(_ reference: String, named name: String, into layout: String, _ options: [String]) async throws {
        let result = try await Tool(skopeo, package: "skopeo").run(
            ["copy", "--quiet", "--override-os", "linux"] + options + [reference, "oci:\(layout):image"],
            // Proxies, certificates and credential helpers are set there.
            environment: ProcessRunner.environment,
            timeout: timeout
        )
        if result.isSuccess { return }
        let complaint = result.complaint
        if saysDiskIsFull(complaint) { throw diskFull("fetching \(name)") }
        throw ContainerError(
            .imageMissing,
            "The image \(name) could not be fetched: \(lastSentence(of: complaint))",
            remedy: Self.fetchRemedy(name),
            details: complaint
        )
    }
}
