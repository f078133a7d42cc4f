import AgentMessages
import ClusterModel
import ControlAPI
import ControlMessages
import FoundationEssentials
import Glibc
import LinuxSystem
import Methods
import NIO
import TLS
import Transport

/// `godwit forward` and `job exec`, by a user in west to jobs in south.
struct Forwarding: SitesScenario {
    static let name = "Forwarding"
    /// The user ada works beside an administrator, on the node's network and on its bridge.
    static let setup = ClusterSetup(role: .admin, enablesNetwork: false)
    static let promise =
        "a user reaches the ports of her own jobs and programs in them in any site, also after a move, and addresses that were opened; "
        + "nothing else, and no request opens two connections"
    static let nodes = ["north1", "north3", "south1", "south3", "west1"]
    static let settings = ["cluster.voterAfter=1h"]

    func tell(_ sites: ThreeSites) async throws {
        // Connections are reset here while they are written to.
        signal(SIGPIPE, SIG_IGN)
        let (run, root) = (sites.run, try await sites.run.makeRootFolder())
        for line in ["link add br0 up type bridge", "address add 10.42.0.1/24 dev br0"] {
            try await ScenarioNetwork.ip("-n godwit-scenario-\(getpid())-south3 \(line)")
        }
        await sites["south3"].use(
            programs: run.programs,
            settings: ["network.bridge=br0", "network.subnet=10.42.0.0/24", "network.range=10.42.0.10-10.42.0.20"]
        )
        try await sites.start()
        // Isolated jobs use neither the node's network nor its bridge.
        // Not every machine can move a job that is not root.
        for line in ["access relax privacy", "access paths add \(root)", "access unix-users set ada 0:0 --allow-root"] {
            try await sites.cluster.done(line, asking: sites["north1"])
        }

        try sites["west1"].credentials("ada", .submit).identity.save(to: run.folder + "/ada.pem")
        let ada = try await sites["west1"].connect("ada", .submit, within: .seconds(30))
        func document(_ name: String, _ place: String, _ more: String = "") -> String {
            "name: \(name)\nimage: {rootfs: \(root)}\ncommand: [/serve, \(place)]\nresources: {cpus: 0.1}\n\(more)"
        }
        let jobs = try await sites.place(on: "south3") {
            try await [
                ada.submit(document("web", "0.0.0.0, '8000'", "checkpoint: {recovery: restore}"), folder: "/"),
                ada.submit(document("apart", "127.0.0.1, '8001'", "network: {address: automatic}"), folder: "/"),
                sites["north1"].ask { try await $0.submit(document("theirs", "0.0.0.0, '9000'"), folder: "/") },
            ]
        }
        for job in jobs { try await sites.expectAnswer("job logs \(job)", at: "north1", has: "listening") }

        try await forward(5000, to: "web:8000", sites)
        try await forward(5001, to: "apart:8001", sites)
        try await expectEchoes(on: [5000, 5000, 5001], run)
        sites.chapter("bytes come back whole from the node's network and from a container's own")
        try await expectRefusal(of: "theirs:9000", saying: "belongs to tester", sites)
        try await forward(5002, to: "web:9000", sites)
        try await expectReset(of: EchoStream(to: "127.0.0.1", port: 5002), on: 5002, saying: "does not listen", run)
        for (job, status, words) in [("web", Int32(0), "/ends opens"), ("theirs", 6, "belongs to tester")] {
            let asked = try sites.cluster.words(asking: sites["west1"], identity: run.folder + "/ada.pem")
            let answer = try await run.godwit("job exec", asked + [job, "/ends", "open", "/ends"])
            try expectInTime(![5, 7].contains(answer.status), answer.text)
            try expect(
                answer.status == status && answer.text.contains(words),
                "ada's program in \(job): \(answer.text)"
            )
        }
        try await replay(sites, ada)
        try await tryAddress(sites)

        let moved = try await sites.cluster.godwitInTime("job migrate ada/web --to north3", asking: sites["north1"])
        try expectInTime(!moved.text.contains("given up"), "web did not move: \(moved.text)")
        try expect(moved.status == 0, "web did not move: \(moved.text)")
        try await sites.expectRunning("web", on: "north3")
        try await expectEchoes(on: [5000], run)
        sites.chapter("new connections follow the job to north")
        try await sites.expectAnswer(
            "cluster events --user ada",
            at: "north1",
            has: "port 8000 of job 'web'",
            "10.2.0.3:9000 from node south1"
        )
        await ada.close()
    }

    private func tryAddress(_ sites: ThreeSites) async throws {
        let address = "10.2.0.3:9000 --node south1"
        try await expectRefusal(of: address, saying: "`godwit access addresses add \(address)`", sites)
        try await sites.cluster.done("access addresses add \(address)", asking: sites["north1"])
        try await forward(5003, to: address, sites)
        let stream = try EchoStream(to: "127.0.0.1", port: 5003)
        _ = try await stream.flow(sites.run)
        try await sites.cluster.done("access addresses remove \(address)", asking: sites["north1"])
        try await expectReset(of: stream, on: 5003, saying: "not open", sites.run)
        sites.chapter("an address is reached for as long as it is open")
    }

    /// Has a gateway pass the same signed request on twice, and ask for a pass of its own.
    private func replay(_ sites: ThreeSites, _ ada: ControlClient) async throws {
        var (open, connect, forward) = (WirePortOpenRequest(), WirePortConnectRequest(), WireForwardRequest())
        (open.job, open.port) = ("web", 8000)
        (connect.node, connect.pass) = ("south3", try await ada.call(.portOpen, open).pass)
        let signer = try TLSContext(.client, IdentityBundle.load(sites.run.folder + "/ada.pem"))
        forward.payload = .init(try Method.portConnect.payload(connect, signedBy: signer).readableBytesView)
        (forward.method, forward.target) = (UInt32(WireMethod.portConnect.rawValue), .holder)
        (forward.identity, forward.organizationalUnit) = ("spiffe://scenario/user/ada", "submit")
        let gateway = try await ControlClient.connect(
            Credentials(
                identity: IdentityBundle.load(sites["south1"].folder + "/node.pem"),
                agents: [AgentAddress(host: sites["south3"].host, port: 7420)]
            ),
            software: "integration",
            connectTimeout: .seconds(30)
        )
        var codes: [RPCFailure.Code?] = []
        for method in [WireMethod.forward, .forward, .portPass] {
            let call = gateway.rpc.exchange(
                method,
                payload: method == .forward ? ByteBuffer(message: forward) : ByteBuffer()
            )
            call.finish()
            do {
                for try await _ in call.replies {}
                codes.append(nil)
            } catch let failure as RPCFailure { codes.append(failure.code) }
        }
        await gateway.close()
        try expectInTime(!codes.contains(.unavailable) && !codes.contains(.deadlineExceeded), "the answers: \(codes)")
        try expect(codes == [nil, .conflict, .forbidden], "a request, the same again, and a gateway's pass: \(codes)")
    }

    /// Starts ada's command, which ends with the scenario.
    private func forward(_ port: UInt16, to target: String, _ sites: ThreeSites) async throws {
        let run = sites.run
        let log = try OwnedDescriptor(opening: "\(run.folder)/forward-\(port).log", O_WRONLY | O_CREAT | O_APPEND)
        let words =
            try "forward \(port) \(target)".split(separator: " ").map(String.init)
            + sites.cluster.words(asking: sites["west1"], identity: run.folder + "/ada.pem")
        _ = try ProcessRunner.spawn(
            ProgramCommand(run.programs + "/godwit", words),
            standardOutput: log.rawValue,
            standardError: log.rawValue
        )
        try await expectOutput("Forwarding 127.0.0.1:\(port)", on: port, run)
    }

    private func expectOutput(_ words: String, on port: UInt16, _ run: ScenarioRun) async throws {
        try await run.eventually("'\(words)' from `godwit forward \(port)`") {
            let text = try FileSystem.readText("\(run.folder)/forward-\(port).log")
            guard text.contains(words) else { throw NotYet(text) }
        }
    }

    /// More than the window of a call holds, and then the end in both directions.
    private func expectEchoes(on ports: [UInt16], _ run: ScenarioRun) async throws {
        for (port, stream) in try ports.map({ ($0, try EchoStream(to: "127.0.0.1", port: $0)) }) {
            do {
                while stream.now.received < 400_000 { _ = try await stream.flow(run) }
                try await stream.finish(run)
            } catch {
                // An agent that is kept from the processors for seconds is rightly taken for dead.
                let said = try FileSystem.readText("\(run.folder)/forward-\(port).log")
                try expectInTime(!said.contains("has not answered"), said)
                throw error
            }
        }
    }

    private func expectReset(
        of stream: EchoStream,
        on port: UInt16,
        saying words: String,
        _ run: ScenarioRun
    ) async throws {
        try await expectOutput(words, on: port, run)
        _ = try await run.eventually("a reset on port \(port)") { stream.now.fault }
    }

    private func expectRefusal(of target: String, saying words: String, _ sites: ThreeSites) async throws {
        let answer = try await sites.cluster.godwit(
            "forward 0 \(target)",
            asking: sites["west1"],
            identity: sites.run.folder + "/ada.pem"
        )
        try expectInTime(![5, 7].contains(answer.status), answer.text)
        try expect(answer.status == 6 && answer.text.contains(words), "ada's forward to \(target): \(answer.text)")
    }
}
