internal import JobModel
internal import LinuxSystem

extension ImageCache {
    /// Copies an image of a layout to `HOST/REPOSITORY[:TAG]`, and returns that reference with the image's digest.
    ///
    /// The caller must have checked the layout's blobs against their names, because skopeo reads them as root.
    package func push(
        _ digest: String,
        from layout: String,
        to destination: String,
        _ access: ImageAccess,
        timeout: Duration
    ) async throws -> String {
        let reference = "docker://" + destination
        return try await inTemporaryFolder { temporary in
            // skopeo gets an index of ours, so that it cannot read another image from the user's.
            try FileSystem.createFolder(temporary, mode: 0o700)
            try FileSystem.link(temporary + "/blobs", to: layout + "/blobs")
            let manifest = "\(layout)/blobs/\(digest.replacing(":", with: "/"))"
            try ImageUnpacker(cache: self).tag(digest, at: manifest, in: temporary)
            // The node's own logins are for pulling only.
            let given = try await login(to: reference, access, in: temporary).options
            let arguments = ["--insecure-policy", "copy", "--quiet", "--preserve-digests", "--retry-times", "2"]
            do {
                try await runSkopeo(
                    arguments + (given.isEmpty ? ["--dest-no-creds"] : given) + ["oci:\(temporary):image", reference],
                    for: reference,
                    access,
                    timeout: timeout
                )
            } catch let error as ContainerError where error.code == .imageMissing || error.code == .pathRefused {
                let isBlocked = error.code == .pathRefused
                throw ContainerError(
                    error.code,
                    "The image was not pushed to \(destination): "
                        + (isBlocked
                            ? "your jobs may not connect to that address." : lastErrorLine(of: error.details ?? "")),
                    remedy: isBlocked
                        ? "Choose another registry, or ask an administrator for a firewall rule."
                        : "Check the reference, and that --login names a secret with USER:PASSWORD that may write there."
                )
            }
            return "\(destination)@\(digest)"
        }
    }
}
