import ClusterState
import Control
import DeliveryRules
import JobModel
import TLS
import Transport
import Triggers
import Waiting

/// Lists branches and admits the builds of their commits, with the present rights of an ordinary user.
///
/// The leader acts without a request, so not even an administrator's builds are exempt from a check.
struct DeliveryBuilds: Sendable {
    /// The time limit of a build if nothing else sets one, since a test that hangs would block all later commits.
    private static let defaultTimeLimit = Duration.seconds(3600)
    private static let anyCommit = String(repeating: "0", count: 40)

    let cluster: ClusterID
    let submissions: Submissions
    let branches: TriggerLister
    /// Lets the requests of each user run one `git` at a time.
    private let requests = KeyedLock<UserID>(limit: 32)

    /// The commit at the head of the branch.
    func head(of settings: DeliverySettings, for parent: JobSpecification, of owner: UserID) async throws -> String {
        guard let branch = settings.branch else { throw RPCFailure(.invalid, "the source is no git repository") }
        let job = settings.job(building: Self.anyCommit, for: parent)
        return try await branches.commit(of: branch, for: JobRecord(submissions.submission(of: job, by: owner)))
    }

    /// The admitted and encrypted job that builds a commit.
    func submission(
        of settings: DeliverySettings,
        at commit: String,
        for parent: JobSpecification,
        of owner: UserID
    ) async throws -> Submission {
        var (job, account) = try await admit(settings.job(building: commit, for: parent), .submission, of: owner)
        job.scheduling.timeLimit = job.scheduling.timeLimit ?? Self.defaultTimeLimit
        var submission = submissions.submission(of: job, by: owner)
        submission.account = account
        submission.flow = nil
        return try await submissions.secrets.encrypted(submission)
    }

    /// Refuses an admitted file whose builds would be refused, or whose branch cannot be listed.
    ///
    /// A branch that the service or function follows already is not listed, so that files can be applied while its
    /// server is down.
    ///
    /// - Returns: warnings.
    func check(
        _ file: JobSpecification,
        replacing existing: JobRecord?,
        of owner: UserID,
        allowsInfeasible: Bool
    ) async throws -> [String] {
        guard let settings = file.delivery else { return [] }
        _ = try await admit(settings.job(building: Self.anyCommit, for: file), .plan, of: owner)
        var warnings: [String] = []
        // The leader compares the settings of builds in the state, which cannot read encrypted values.
        if settings.job.build?.options.arguments.isEmpty == false {
            warnings.append(
                "with `follow`, `args` are not encrypted, and whoever sees '\(file.name)' can read them; put private "
                    + "values into `image.secrets`"
            )
        }
        let old = existing?.delivery?.settings
        guard old?.branch != settings.branch || old?.job.build?.login != settings.job.build?.login else {
            return warnings
        }
        do { _ = try await requests.run(owner) { try await head(of: settings, for: file, of: owner) } } catch {
            try Task.checkCancellation()
            guard allowsInfeasible else { throw RPCFailure.infeasible(nil, cause: Reason(.missingPath), "\(error).") }
            warnings.append("\(error)")
        }
        return warnings
    }

    /// The commit that a user's build of this source would fetch now.
    func commit(of source: GitSource, login: String?, for user: UserID) async throws -> String {
        var build = BuildSettings(source: .git(source))
        build.login = login
        var job = JobSpecification(name: "build", kind: .batch, image: BuildSettings.builderImage)
        job.setBuild(build, output: DatasetID(personal: "build", of: user))
        let record = JobRecord(submissions.submission(of: try await admit(job, .preview, of: user).job, by: user))
        return try await requests.run(user) { try await branches.commit(of: source, for: record) }
    }

    private func admit(
        _ job: JobSpecification,
        _ entry: AdmissionChain.Entry,
        of owner: UserID
    ) async throws -> (job: JobSpecification, account: UnixUser?) {
        try await submissions.checks.admit(job, entry, by: .user(cluster: cluster, user: owner, right: .submit))
    }
}
