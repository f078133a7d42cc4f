import ClusterModel
import ControlAPI
import ControlMessages
import Methods
import TLS

/// A token with the role `read`, stored as an identity file for `godwit`.
struct ReadToken {
    let path: String
    private let cluster: AgentCluster

    /// Creates it with a new certificate of a user.
    init(of user: String, _ right: AccessRole, in cluster: AgentCluster) async throws {
        let agent = cluster.agents[0]
        let key = try TokenKey.random()
        var request = WireTokenCreateRequest()
        request.role = "read"
        request.keyHash = key.hash
        let client = try await agent.connect(user, right, within: .seconds(30))
        _ = try await client.call(.tokenCreate, request)
        await client.close()
        self.cluster = cluster
        path = "\(cluster.run.folder)/token-of-\(user).pem"
        let maker = try agent.credentials(user, right).identity
        try key.bundle(as: maker.identity, trusting: maker.authorities).save(to: path)
    }

    /// Checks that it works at an agent, shows a job or hides it, and cannot cancel it.
    func check(shows isShown: Bool, job: String, asking agent: AgentProcess) async throws {
        try await cluster.run.eventually("the token at \(agent.name)") {
            let answer = try await cluster.godwitInTime("token list", asking: agent, identity: path)
            guard answer.status == 0 else { throw NotYet(answer.text) }
        }
        let list = try await cluster.godwitInTime("job list --all", asking: agent, identity: path)
        try expect(list.status == 0 && list.text.contains(job) == isShown, "\(path) lists: \(list.text)")
        let logs = try await cluster.godwitInTime("job logs \(job)", asking: agent, identity: path)
        try expect(isShown ? logs.status == 0 : logs.text.contains("There is no job"), "\(path) reads: \(logs.text)")
        let cancel = try await cluster.godwitInTime("job cancel \(job)", asking: agent, identity: path)
        try expect(cancel.status != 0, "\(path) has cancelled \(job)")
    }
}
