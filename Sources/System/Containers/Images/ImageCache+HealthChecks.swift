package import JobModel
internal import Digests
internal import FoundationEssentials
internal import LinuxSystem

// skopeo drops `HEALTHCHECK` when it converts a Docker image, so an image's key does not cover that command. It is
// stored for each source. Otherwise anyone could add a command to a public image, and have it run in others' services.
extension ImageCache {
    private static let healthCheckTimeout = Duration.seconds(15)

    /// The `HEALTHCHECK` of a cached image, as a job's source defines it.
    package func healthCheck(of key: ImageKey, from source: JobSpecification.ImageSource) -> HealthCheck? {
        guard let bytes = try? FileSystem.read(healthCheckFile(key, source)) else { return stored(key)?.healthCheck }
        return try? JSONDecoder().decode(HealthCheck.self, from: Data(bytes))
    }

    /// Stores the `HEALTHCHECK` that a registry or another node has for a source; nil says that there is none.
    package func record(_ check: HealthCheck?, of key: ImageKey, from source: JobSpecification.ImageSource) throws {
        try FileSystem.writeAtomically(Array(try JSONEncoder().encode(check)), to: healthCheckFile(key, source))
    }

    /// Reads the original configuration from the registry, once; only a reference by digest lets skopeo verify it.
    func fetchHealthCheck(of key: ImageKey, from source: JobSpecification.ImageSource, _ access: ImageAccess) async {
        guard case .registry(let reference) = source, key == key.origin,
            let exact = Self.digest(in: reference).flatMap({ Self.referenceByDigest(source, $0) }),
            let file = try? healthCheckFile(key, source), !FileSystem.exists(file)
        else { return }
        do {
            let document = try await inTemporaryFolder { temporary in
                try FileSystem.createFolder(temporary, mode: 0o700)
                let options = try await login(to: reference, access, in: temporary).options
                let arguments = ["inspect", "--config", "--raw"] + options + [exact]
                return try await runSkopeo(arguments, for: reference, access, timeout: Self.healthCheckTimeout).output
            }
            let configuration = try? JSONDecoder().decode(OCIImage.Configuration.self, from: Data(document))
            try record(configuration?.config?.healthCheck?.readiness, of: key, from: source)
        } catch {
            await access.reportProgress?("its HEALTHCHECK could not be read, so only the port is checked")
        }
    }

    private func healthCheckFile(_ key: ImageKey, _ source: JobSpecification.ImageSource) throws -> String {
        "\(folder)/\(key)/health-\(try RunningDigest.of(text: source.name))"
    }
}
