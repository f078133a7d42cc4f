import Checkpointing
import JobModel
import ClusterState
import ControlAPI
import ControlMessages
import Methods
import Storage
import SwiftProtobuf
import TLS
import Testing
import Transport

@testable import AgentTestSupport
@testable import Control
@testable import Jobs
@testable import Replication
@testable import Telemetry

/// Lists, watches, logs and status.
extension ControlServiceTests {
    @Test func `An unknown job name gets the closest one as a suggestion`() async throws {
        try await ControlBench.with { control in
            try await control.running()
            let failure = await control.failure { _ = try await $0.call(.jobShow, .with { $0.job = .named("sovler") }) }
            #expect(failure?.code == .notFound)
            #expect(failure?.message.contains("Did you mean 'solver'?") == true)
            let state = await control.failure { _ = try await $0.call(.jobList, .with { $0.states = ["sleeping"] }) }
            #expect(state?.code == .invalid)
            #expect(state?.message.contains("queued, starting") == true)
            let node = await control.failure { _ = try await $0.call(.nodeShow, .with { $0.node = "dunlin" }) }
            #expect(node?.code == .notFound)
        }
    }

    @Test func listsShowWhatIsAskedFor() async throws {
        try await ControlBench.with { control in
            let ended = try await control.running(ControlBench.job("ended"))
            control.bench.host.end(control.bench.key(ended), .exited(code: 0))
            try await control.bench.until(ended, "it completed") { $0.state == .completed }
            control.bench.time.advance(.seconds(1))
            try await control.running(ControlBench.job("alive"))
            let (alive, all, completed) = try await control.ask { client in
                (
                    try await client.call(.jobList, .init()),
                    try await client.call(.jobList, .with { $0.includeEnded = true }),
                    try await client.call(.jobList, .with { $0.states = ["completed"] })
                )
            }
            #expect(alive.jobs.map(\.name) == ["alive"])
            #expect(all.jobs.map(\.name) == ["ended", "alive"])
            #expect(completed.jobs.map(\.name) == ["ended"])
        }
    }

    @Test func aWatchEndsWithItsJobAndTellsItsLastState() async throws {
        try await ControlBench.with { control in
            let id = try await control.running()
            try await control.ask { client in
                var states: [String] = []
                let watch = client.stream(
                    .jobWatch,
                    .with {
                        $0.job = .named("solver")
                        $0.intervalMilliseconds = 100
                    }
                )
                for try await message in watch {
                    states += message.jobs.map(\.state)
                    if states.count == 1 {
                        #expect(message.decisions.isEmpty == false, "the first message tells what has led here")
                        control.bench.host.end(control.bench.key(id), .exited(code: 0))
                    }
                }
                #expect(states.first == "running")
                #expect(states.last == "completed")
            }
        }
    }

    @Test func outputIsReadAsAskedAndFollowedUntilTheJobHasEnded() async throws {
        try await ControlBench.with { control in
            let id = try await control.running()
            control.logs.write("one", "two")
            try await control.ask { client in
                var lines: [String] = []
                let stream = client.stream(
                    .jobLogs,
                    .with {
                        $0.job = .named("solver")
                        $0.follow = true
                        $0.tailLines = 5
                        $0.noStderr = true
                    }
                )
                for try await message in stream {
                    lines += message.lines.map { String(decoding: $0.text, as: UTF8.self) }
                    control.bench.host.end(control.bench.key(id), .exited(code: 0))
                }
                #expect(lines == ["one", "two"])
            }
            let query = try #require(control.logs.queries.first)
            #expect(query.job == id && query.follows && query.tailLineCount == 5)
            #expect(query.includesOutput && !query.includesErrors)
        }
    }

    @Test func `An explanation has the history and the usage samples`() async throws {
        try await ControlBench.with { control in
            try await control.running()
            await control.bench.advance(12)
            let history = try await control.ask { try await $0.call(.jobExplain, .with { $0.job = .named("solver") }) }
            #expect(history.decisions.first?.kind == "admitted")
            #expect(history.decisions.contains { $0.kind == "started" })
            #expect(history.decisions.allSatisfy { $0.sentence.hasSuffix(".") && $0.jobName == "solver" })
            #expect(history.samples.count >= 5)
            #expect(
                zip(history.samples, history.samples.dropFirst()).allSatisfy { $0.timeUnixSeconds < $1.timeUnixSeconds }
            )
        }
    }

    @Test func theStatusNamesWhatIsWrongAndTheRemedy() async throws {
        let missing = PrerequisiteReport.absent(
            "runc",
            "not found",
            cost: "Containers cannot run.",
            remedy: "Install it with apt-get install runc.",
            isRequired: true
        )
        let optional = PrerequisiteReport.absent("tun", "not there", cost: "No overlay.", remedy: "Load tun.")
        try await ControlBench.with(capabilities: [missing, optional]) { control in
            try await control.running()
            try await control.bench.store.failNextWrite(of: control.bench.replica)
            await control.bench.advance(5)
            let status = try await control.ask { try await $0.call(.status) }
            #expect(
                status.problems == [
                    "State cannot be written: no space left on the disk",
                    "Containers cannot run. Install it with apt-get install runc. Then restart the agent.",
                ]
            )
            #expect(status.cluster == "flock" && status.leader == "knot" && status.capacityVcpus == 2)
            await control.bench.advance(5)
            #expect(status.verdict == "critical")
            #expect(status.problemDetails.map(\.reason.code) == ["storageFailed", "prerequisiteMissing"])
            #expect(await control.problems.all().count == 1)
        }
    }

    @Test func aNodeShowsItsFactsAndItsJobs() async throws {
        let criu = PrerequisiteReport.present("criu", "4.2")
        try await ControlBench.with(capabilities: [criu]) { control in
            try await control.running()
            await control.bench.advance(2)
            let shown = try await control.ask { try await $0.call(.nodeShow, .init()) }
            #expect(shown.node.name == "knot" && shown.node.site == "coast" && shown.node.role == "worker")
            #expect(shown.node.kernel == "6.1.0" && shown.node.state == "alive")
            #expect(shown.node.usedVcpus == 1)
            #expect(shown.node.capabilities.map(\.name) == ["criu"])
            #expect(shown.node.memoryBytes > 0)
            #expect(shown.jobs.map(\.name) == ["solver"])
        }
    }

    @Test func `A migration request waits for a checkpoint that begins meanwhile`() async throws {
        try await ControlBench.with { control in
            let (bench, far) = (control.bench, NodeID(rawValue: "far"))
            let now = bench.time.now
            let id = try await control.running()
            let registration = NodeRegistration(
                node: far,
                member: 2,
                site: SiteID(rawValue: "coast"),
                address: "far:7420",
                vcpus: 2,
                memory: .gibibytes(4),
                time: now
            )
            try await bench.propose(.node(.registerNode(registration)))
            let record = try await bench.job(id)
            let gate = bench.disk.hold()
            defer { gate.open() }
            let before = await bench.replica.lastIndex
            await bench.controller.runners[id]?.checkpoint(record, bench.key(id))
            try await Bench.wait { await bench.replica.lastIndex > before }
            // In the log the move comes after the checkpoint, which nobody could see who asked for it.
            async let opened: Void = {
                try await Bench.wait { await bench.replica.lastIndex > before + 1 }
                gate.open()
            }()
            let request = WireJobMigrateRequest.with { ($0.job, $0.noWait) = (.named("solver"), true) }
            let reply = try await control.ask { try await $0.call(.jobMigrate, request) }
            try await opened
            #expect(reply.to == "far")
            let after = try await bench.job(id)
            #expect(after.migrations.current?.destination == far)
            #expect(after.checkpoints.newestGood != nil)
        }
    }
}
