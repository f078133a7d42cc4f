package import ClusterState
import Containers
import JobModel
import Jobs
import LinuxSystem
import Replication

extension FileService {
    /// Returns a warning about files that a failed attempt may have stored at a retried job's destination.
    ///
    /// They are not deleted, because others can write there too.
    package func leftoverWarning(for job: JobRecord, beside folder: String) async -> String? {
        guard !job.specification.files.outputPaths.isEmpty, let output = job.specification.files.output else {
            return nil
        }
        // A gang is retried as a whole, so its own record counts the attempts.
        var retriedJob = job
        if let gang = job.gangID { retriedJob = await replica.state.job(gang) ?? job }
        guard retriedJob.retriesUsed > 0, let since = retriedJob.firstStarted else { return nil }
        let destination = output.destination.appending(job.outputSubfolders.joined(separator: "/"))
        var leftoverPaths = (try? await leftovers(at: destination, beside: folder, since: since, for: job)) ?? []
        // The other members of a gang store their output below the first member's.
        let memberFolders = Set((0..<(job.specification.gang?.count ?? 0)).map(GangLaunch.hostname))
        leftoverPaths.removeAll { memberFolders.contains(String($0.dropFirst().prefix { $0 != "/" })) }
        guard let first = leftoverPaths.first else { return nil }
        return "Its output is beside files that a failed attempt may have stored (\(leftoverPaths.count)), "
            + "such as \(destination)\(first.prefix(200))."
    }

    private func leftovers(
        at destination: JobOutput.Destination,
        beside folder: String,
        since: Timestamp,
        for job: JobRecord
    ) async throws -> [String] {
        switch destination {
        case .dataset: return []
        case .folder(let path):
            let context = await replica.state.securityContext(of: job)
            return try await requireNodeFiles().userFiles.leftovers(
                notIn: folder,
                in: path,
                since: since,
                under: context
            )
        case .storage(let place):
            let login = job.specification.files.output?.login ?? ""
            let listing = try await BucketListing(of: place, secret: secret(login, of: job), named: login)
            return try await listing.leftovers(missingFrom: folder, since: since, through: http(storingFor: job))
        }
    }
}
