internal import AccessRules
internal import Digests
internal import JobModel
internal import LinuxSystem
internal import Waiting

// Pulls the base images of builds. They are not unpacked, and keep Docker's format, which has `SHELL` and `ONBUILD`.
extension ImageCache {
    /// Pulls an image into a folder below `store`, in the format of skopeo's `dir:`, unless it is there already.
    ///
    /// A folder is named by its reference, credentials and digest. It never changes, so builds can share it.
    package func pullBase(
        _ reference: String,
        into store: String,
        _ access: ImageAccess
    ) async throws -> (folder: String, digest: String) {
        if let denial = access.denial { throw ContainerError(.pathRefused, denial.reason, remedy: denial.remedy) }
        let versions = try store + "/" + RunningDigest.of(text: "\(access.cacheScope)\n\(reference)")
        func stored(_ digest: String?) -> (folder: String, digest: String)? {
            digest.flatMap { FileSystem.exists("\(versions)/\($0.dropFirst(7))") ? $0 : nil }
                .map { ("\(versions)/\($0.dropFirst(7))", $0) }
        }
        let named = Self.digest(in: reference)
        let last = stored(try? FileSystem.readLine(versions + "/last"))
        if let last, named != nil || access.pull == .missing { return last }
        return try await inTemporaryFolder { temporary in
            try FileSystem.createFolder(temporary + "/blobs/sha256", mode: 0o700)
            let (options, logins) = try await login(to: reference, access, in: temporary)
            let source = named.flatMap { Self.referenceByDigest(.registry(reference: reference), $0) } ?? reference
            var digest = named ?? ""
            if named == nil, case .digest(let current) = await access.probe?(source, logins) { digest = current }
            do {
                if digest.isEmpty {
                    digest = try await withRetries(
                        ImageDownload.backoff,
                        attempts: last == nil ? ImageDownload.attemptLimit : 1,
                        if: { ($0 as? ContainerError).flatMap(RegistryFault.init)?.isTransient == true }
                    ) { try await manifestDigest(of: source, named: reference, in: temporary, options, access) }
                }
            } catch let error as ContainerError {
                // As for a job's image, the last copy serves while the registry does not answer.
                guard let last, access.pull != .always, RegistryFault(error) != nil else { throw error }
                return last
            }
            guard JobFiles.isDigest(String(digest.dropFirst(7))) else {
                throw ContainerError(.imageInvalid, "The digest of \(reference) is no SHA-256.", remedy: "")
            }
            let folder = "\(versions)/\(digest.dropFirst(7))"
            try FileSystem.createFolder(versions, mode: 0o700)
            if stored(digest) == nil {
                try await download(source, named: reference, options, in: temporary, access)
                // Another build may have stored it meanwhile.
                if stored(digest) == nil { try FileSystem.move(temporary + "/image", to: folder, durably: false) }
            }
            try FileSystem.replace(versions + "/last", with: digest)
            return (folder, digest)
        }
    }

    private nonisolated func download(
        _ source: String,
        named reference: String,
        _ options: [String],
        in temporary: String,
        _ access: ImageAccess
    ) async throws {
        let target = temporary + "/image"
        let policy = try access.rule?.skopeoOptions(in: temporary) ?? []
        let copy =
            policy + ["copy", "--quiet", "--remove-signatures", "--override-os", "linux"] + options
            + [source, "dir:\(target)"]
        let download = try ImageDownload(
            of: reference,
            into: temporary,
            blobs: BlobCache(folder: temporary + "/unshared", for: reference, access: access),
            stallLimit: stallLimit,
            access: access,
            plainFolder: target
        )
        do {
            try await withSpaceCheck(access.requireSpace) {
                try await download.run(hasAnswered: true) {
                    try await self.runSkopeo(copy, for: reference, access, timeout: ImageDownload.attemptTimeout)
                }
            }
        } catch let error as ContainerError { throw access.rule?.rejection(of: reference, in: error) ?? error }
        // The builder's root is not the owner of these files.
        try FileSystem.setMode(target, 0o755)
        for name in try FileSystem.list(target) { try FileSystem.setMode("\(target)/\(name)", 0o644) }
    }
}
