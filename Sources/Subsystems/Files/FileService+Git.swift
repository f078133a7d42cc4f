import ClusterState
package import Containers
package import JobModel
import LinuxSystem
import Replication

// Git repositories as the source of a build.
extension FileService {
    /// Writes the files of a source to an empty folder, with the rights of the job's owner.
    package func fetchCommit(
        of source: GitSource,
        login: String?,
        into folder: String,
        for id: JobID
    ) async throws -> GitCheckout {
        let checkout = try await withGit(login: login, for: id) {
            try await $0.fetch(source, into: folder, sizeLimit: $1)
        }
        try await requireSpace(for: id, keeping: folder)
        return checkout
    }

    /// What `git describe` says about a source; nil if it has no tag.
    package func gitVersion(
        of source: GitSource,
        login: String?,
        in scratch: String,
        for id: JobID
    ) async throws
        -> String?
    {
        try await withGit(login: login, for: id) { try await $0.version(of: source, in: scratch, sizeLimit: $1) }
    }

    /// Gives `body` a client with the rights of the job's owner, and the size that it may download.
    private func withGit<Value: Sendable>(
        login: String?,
        for id: JobID,
        _ body: @Sendable (GitClient, ByteCount) async throws -> Value
    ) async throws -> Value {
        let job = try await record(id)
        var credentials: [UInt8]?
        if let login { credentials = try await secret(login, of: job) }
        let git = GitClient(
            login: credentials,
            connectionRefusal: await replica.state.connectionRefusal(for: job.isolatedOwner, on: node)
        )
        await limitStorage(of: job.submitter, isLimited: job.specification.isIsolated)
        try store.requireSpace(for: 0, of: job.submitter)
        // The download and the files exist at the same time, and together they leave a third of the free space.
        let limit = min(
            GitClient.sizeLimit,
            store.space.map { .bytes($0.available.rawValue / 3) } ?? GitClient.sizeLimit
        )
        return try await retries.run {
            do { return try await body(git, limit) } catch let error as GitError {
                throw FileProblem(error.description, isTransient: error.isTransient)
            }
        }
    }
}
