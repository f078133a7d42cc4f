import ClusterModel
import ControlMessages
import FoundationEssentials
import SwiftProtobuf

/// The cluster's API, used by running `godwit` on the first node, so that only ssh must be reachable.
struct ClusterAPI: Sendable {
    let hosts: any Hosts
    let firstHost: Host

    @discardableResult
    func run(_ arguments: [String], input: [UInt8] = []) async throws(SetupFailure) -> String {
        try await hosts.godwit(arguments, input: input, on: firstHost)
    }

    func read<Reply: SwiftProtobuf.Message>(
        _ arguments: [String],
        as type: Reply.Type = Reply.self
    ) async throws(SetupFailure) -> Reply {
        let text = try await run(arguments + ["--output=json"])
        var options = JSONDecodingOptions()
        // The node may have a newer release than this program.
        options.ignoreUnknownFields = true
        do { return try Reply(jsonString: text, options: options) } catch {
            throw SetupFailure(
                "the answer of \(firstHost.name) to \(arguments.prefix(2).joined(separator: " ")) is not JSON; make "
                    + "sure that its login scripts print nothing"
            )
        }
    }

    func members() async throws(SetupFailure) -> [WireClusterMember] {
        try await read(["cluster", "members"], as: WireClusterMembersReply.self).members.filter { $0.state != "left" }
    }

    func answers() async throws(SetupFailure) -> ClusterAnswers {
        var answers = ClusterAnswers()
        answers.members = try await members()
        answers.shares = try await read(["account", "list"])
        answers.logins = try await read(["access", "login", "show"])
        answers.volumes = try await read(["volume", "list", "--all-users"])
        answers.scaling = try await read(["scale", "status"])
        answers.network = try await read(["network", "show"])
        return answers
    }

    /// Creates an invitation, and returns its token.
    func invite(_ arguments: [String], at addresses: [String]) async throws(SetupFailure) -> String {
        try await read(arguments + addresses.map { "--address=\($0)" }, as: WireInviteReply.self).token
    }

    /// The jobs that have containers, with each task of an array as a job of its own.
    ///
    /// Those on nodes that users own are left out, because such nodes can be neither reserved nor stopped.
    func jobsOnNodes() async throws(SetupFailure) -> [WireJobSummary] {
        let states = ["starting", "restoring", "running", "checkpointing", "migrating", "stopping"]
        let reply: WireJobListReply = try await read(["job", "list"] + states.map { "--state=\($0)" })
        return reply.jobs.filter { !$0.hasCounts && $0.nodes.contains { NodeID(rawValue: $0).owner == nil } }
    }

    /// A job's `checkpoint.recovery`.
    func recovery(of job: WireJobSummary) async throws(SetupFailure) -> String {
        struct Specification: Decodable {
            struct Checkpoint: Decodable { var recovery: String? }
            var checkpoint: Checkpoint?
        }
        let reply: WireJobShowReply = try await read(["job", "show", job.id])
        let specification = try? JSONDecoder().decode(Specification.self, from: Data(reply.specificationJson.utf8))
        return specification?.checkpoint?.recovery ?? "restore"
    }

    /// Why these nodes cannot be relied on yet; nil if they can.
    func obstacle(for nodes: [NodeID], version: String? = nil) async throws(SetupFailure) -> String? {
        let status: WireStatusReply = try await read(["status"])
        let health = status.health
        guard !status.leader.isEmpty, health.leaderlessSeconds == 0 else { return "the cluster has no leader" }
        let members = try await members()
        let silent = health.silentVoters + health.suspectNodes + health.lostNodes
        let absent = nodes.map(\.rawValue).filter { name in
            guard let member = members.first(where: { $0.node == name }) else { return true }
            // A package's version may have a suffix that the agent does not report.
            return member.state != "active" || silent.contains(name) || version?.hasPrefix(member.version) == false
        }
        if !absent.isEmpty { return "the cluster does not hear from \(listed(absent))" }
        // The next node's restart must not cost the quorum.
        return version == nil || health.silentVoters.isEmpty ? nil : "no answer from \(listed(health.silentVoters))"
    }
}

extension WireJobSummary {
    /// Where its containers are; a list shows a job on several nodes without its members, and without a `node`.
    var nodes: [String] { memberNodes + (node.isEmpty ? [] : [node]) }
}
