import AgentMessages
import ClusterModel
import ControlAPI
import ControlMessages
import FoundationEssentials
import LinuxSystem
import Methods
import NIO
import TLS
import Transport

/// What a worker's key and a read-only token can reach, tried over real connections.
struct LeastRights: Scenario {
    static let name = "LeastRights"
    static let promise =
        "no agent acts in a user's name, read-only tokens show what their makers see, and requests are recorded with "
        + "their origin"

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(
            run,
            count: 2,
            partitionTimeout: .seconds(120),
            settings: ["cluster.voterAfter=1h"]
        )
        try await cluster.start()
        let (leader, worker) = (cluster.agents[0], cluster.agents[1])
        let key = worker.folder + "/node.pem"
        let asWorker = try await ControlClient.connect(
            Credentials(
                identity: IdentityBundle.load(key),
                agents: [AgentAddress(host: leader.host, port: leader.port)]
            ),
            software: "integration",
            connectTimeout: .seconds(30),
            group: AgentProcess.group
        )
        try await tryOtherNames(asWorker, in: cluster)
        await asWorker.close()

        let document =
            "{name: theirs, image: {rootfsArchive: \(try await run.makeRoot())}, command: [/counter, '0'], constraints: {node: n1}}"
        _ = try await worker.ask { try await $0.submit(document, folder: "/") }
        for line in ["node cordon n1", "ca revoke user/tester", "job cancel theirs", "job logs theirs"] {
            let answer = try await cluster.godwitInTime(line, asking: worker, identity: key)
            try expect(
                answer.status != 0 && answer.text.contains("godwit user invite"),
                "`godwit \(line)` with a worker's key: \(answer.text)"
            )
        }
        try await cluster.done("job logs theirs", asking: worker)
        // A read-only token shows what its maker sees: a stranger, the job's owner, and an auditor.
        for (user, right) in [("bo", AccessRole.submit), ("tester", .submit), ("eve", .read)] {
            let token = try await ReadToken(of: user, right, in: cluster)
            try await token.check(shows: user != "bo", job: "theirs", asking: worker)
        }
        // The remedy, as the refusals give it.
        let (authority, ada) = (run.folder + "/ca", run.folder + "/ada.pem")
        try leader.authority.save(to: authority)
        _ = try await run.godwit("ca issue --role admin --user ada --folder \(authority) --out \(ada)")
        let cordon = try await cluster.admin.godwitInTime("node cordon n1", asking: worker, identity: ada)
        try expect(cordon.status == 0, "ada cannot cordon: \(cordon.text)")
        try await cluster.admin.done("node leave n2", asking: worker)
        let origin = "\(cluster.network?.subnet ?? "").254"
        for (filter, words) in [
            ("--user ada --since 1h", "Node n1 takes no new jobs. (ada at \(origin), through n2)"),
            ("--job theirs", "Submitted job 'theirs'. (tester at \(origin), through n2)"),
            ("--node n2 --user administrator", "Asked to take out node n2. (administrator at \(origin), through n2)"),
        ] {
            let told = try await cluster.admin.done("cluster events \(filter)", asking: leader)
            try expect(
                told.hasSuffix(words) && told.ranges(of: " audit ").count == 1,
                "the events of \(filter) are: \(told)"
            )
        }
    }

    /// Has the worker say that an administrator asked, and write into the log by itself.
    private func tryOtherNames(_ worker: ControlClient, in cluster: AgentCluster) async throws {
        for (method, callers) in try MethodPermissions(cluster).rows
        where !callers.contains(where: { $0.contains("nodes") || $0 == "anyone" }) {
            var forward = WireForwardRequest()
            (forward.method, forward.target) = (UInt32(method.rawValue), .holder)
            (forward.identity, forward.organizationalUnit) = ("spiffe://scenario/user/tester", "admin")
            let refusal = try await refusal(worker, .forward, ByteBuffer(message: forward))
            try expect(
                refusal?.contains("without a valid signature") == true,
                "\(method) on a worker's word: \(refusal ?? "let in")"
            )
        }
        let member = try await worker.call(.clusterMembers).members.first { $0.node == "n2" }?.member ?? 0
        var entry = ByteBuffer()
        entry.writeMultipleIntegers(UInt8(1), member, UInt64(1))
        entry.writeString(#"{"cordon":{"by":"tester","node":"n1","time":1}}"#)
        var proposal = WireProposeRequest()
        proposal.commands = [Data(entry.readableBytesView)]
        let refusal = try await refusal(worker, .propose, ByteBuffer(message: proposal))
        try expect(refusal?.contains("may not propose") == true, "a worker's own entry: \(refusal ?? "let in")")
    }

    /// Why a call is forbidden; nil when it is not.
    private func refusal(_ client: ControlClient, _ method: WireMethod, _ payload: ByteBuffer) async throws -> String? {
        do {
            for try await _ in client.rpc.stream(method, payload: payload, timeout: .seconds(30)) {}
            return nil
        } catch let failure as RPCFailure where [.forbidden, .invalid].contains(failure.code) {
            return failure.code == .forbidden ? failure.message : nil
        }
    }
}
