import ClusterModel
import ControlAPI
import LinuxSystem
import TLS
import Transport

/// `integration submit`: submits jobs faster than one `godwit` process for each could.
struct SubmissionLoad: Decodable {
    /// The folder of the cluster's CA.
    var authority: String
    var host: String
    var port: Int
    /// Each entry gets a connection, and submits one job at a time.
    var users: [String]
    /// A job file, in which `NUMBER` is replaced.
    var document: String
    var count: Int

    private static let timeout = Duration.seconds(60)
    /// The retries of one job, a second apart, which outlast a change of the leader.
    private static let retryLimit = 60

    /// Submits all jobs, and fails at the first one that is refused.
    func run() async throws {
        let issuer = try CertificateAuthority.load(from: authority)
        try await withThrowingDiscardingTaskGroup { group in
            for (lane, user) in users.enumerated() {
                let identity = try issuer.issueUser(UserID(rawValue: user), right: .submit, now: WallClock.now())
                let credentials = Credentials(identity: identity, agents: [AgentAddress(host: host, port: port)])
                group.addTask { try await submit(stride(from: lane, to: count, by: users.count), with: credentials) }
            }
        }
    }

    private func connect(with credentials: Credentials) async throws -> ControlClient {
        try await ControlClient.connect(
            credentials,
            software: "integration",
            connectTimeout: Self.timeout,
            group: AgentProcess.group
        )
    }

    private func submit(_ numbers: StrideTo<Int>, with credentials: Credentials) async throws {
        var client = try await connect(with: credentials)
        let parts = document.split(separator: "NUMBER")
        for number in numbers {
            let text = parts.joined(separator: "\(number)")
            let key = String(UInt64.random(in: .min ... .max), radix: 36)
            for retry in 0...Self.retryLimit {
                do {
                    _ = try await client.submit(text, folder: "/", key: key, timeout: Self.timeout)
                    break
                } catch let failure as RPCFailure
                    where retry < Self.retryLimit && [.unavailable, .deadlineExceeded].contains(failure.code)
                {
                    await client.close()
                    try await Task.sleep(for: .seconds(1))
                    client = try await connect(with: credentials)
                }
            }
        }
        await client.close()
    }
}
