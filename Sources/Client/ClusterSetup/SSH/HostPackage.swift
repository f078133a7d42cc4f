import ClusterFile
import ClusterModel
import Digests
import HTTPClient
import LinuxSystem

/// The package of a cluster file, which is read or downloaded once for all machines.
actor HostPackage {
    private static let byteLimit = 512 << 20

    private let source: ClusterFile.Package
    private var fileDigest: String?
    private var loading: Task<Result<RemoteScript, SetupFailure>, Never>?

    init(_ source: ClusterFile.Package) { self.source = source }

    /// The package's SHA-256; nil if its file cannot be read, which only matters for installing it.
    func digest() -> String? {
        switch source {
        case .url(_, let digest): return digest.lowercased()
        case .file(let path):
            fileDigest = fileDigest ?? (try? RunningDigest.of(file: path))
            return fileDigest
        }
    }

    /// The script that installs it; `build` gets the package and its SHA-256, and is called once.
    func script(
        _ build: @escaping @Sendable ([UInt8], String) throws -> RemoteScript
    ) async throws(SetupFailure) -> RemoteScript {
        let task = loading ?? Task(name: "cluster.package") { [source] in await Self.load(source, build) }
        loading = task
        return try await task.value.get()
    }

    private static func load(
        _ source: ClusterFile.Package,
        _ build: @Sendable ([UInt8], String) throws -> RemoteScript
    ) async -> Result<RemoteScript, SetupFailure> {
        do {
            let bytes =
                switch source {
                case .file(let path): try FileSystem.read(path, limit: byteLimit)
                case .url(let url, _): try await download(url)
                }
            let digest = try RunningDigest()
            digest.update(bytes)
            let found = digest.text()
            if case .url(_, let expected) = source, found != expected.lowercased() {
                throw SetupFailure("the downloaded package has the SHA-256 \(found); check package and packageSha256")
            }
            return .success(try build(bytes, found))
        } catch {
            return .failure(error as? SetupFailure ?? SetupFailure("cannot get the package: \(error)"))
        }
    }

    /// This computer downloads it, because a URL may hold a secret, and a machine may reach only its apt mirror.
    private static func download(_ url: String) async throws -> [UInt8] {
        var request = HTTPRequest("GET", url)
        request.followsRedirects = true
        let response = try await CurlClient(timeLimit: .seconds(1800), responseLimitBytes: byteLimit).send(request)
        guard response.isSuccess else {
            throw SetupFailure("the package's server answers with status \(response.status); check its URL")
        }
        return response.body
    }
}
