import Reports
import ControlMessages
import FoundationEssentials
import Glibc
import SwiftProtobuf
import Synchronization
import Testing

@testable import godwit

/// Commands from their arguments to their exit status.
struct CommandTests {
    private func failure(_ code: WireFailure.Code, _ message: String) -> CommandFailure {
        CommandFailure(.with { ($0.code, $0.message) = (code, message) })
    }

    @Test func everyFailureOfAnAgentHasItsStatus() async {
        let expected: [(WireFailure.Code, godwit.ExitStatus)] = [
            (.invalid, .failure), (.notFound, .notFound), (.conflict, .failure), (.forbidden, .forbidden),
            (.unavailable, .unreachable), (.deadlineExceeded, .timedOut), (.cancelled, .failure),
            (.exhausted, .failure),
            (.unimplemented, .failure), (.internal, .failure),
        ]
        for (code, status) in expected {
            let run = await execute("job", "show", "x", agent: ScriptedAgent().fail(failure(code, "no\nway.")))
            #expect(run.status == status, "\(code)")
            #expect(run.diagnostics == "godwit: no way.\n" && run.output.isEmpty)
        }
    }

    @Test func wrongUsageEndsWithTwoAndOneLine() async {
        let wrong: [([String], String)] = [
            (["job", "show"], "godwit: missing expected argument '<job>'; see 'godwit job show --help'\n"),
            (["job", "lst"], "godwit: there is no command 'godwit job lst'; use 'godwit job list'\n"),
            (["job", "qqqqqqq"], "godwit: unexpected argument 'qqqqqqq'; see 'godwit job --help'\n"),
            (
                ["job", "show", "x", "--wach"],
                "godwit: unknown option '--wach'. Did you mean '--watch'?; see 'godwit job show --help'\n"
            ),
            (
                ["job", "resize", "x", "--cpus", "1", "--auto"],
                "godwit: --cpus pins the allocation and --auto frees it; give one of them; see 'godwit job resize --help'\n"
            ),
            (
                ["job", "cancel", "x", "--grace", "10"],
                "godwit: the value '10' is invalid for '--grace <duration>': write a number and a unit: 250ms, 10s, 5min, 2h, 1d, "
                    + "or a sum like 1h30min; see 'godwit job cancel --help'\n"
            ),
        ]
        for (arguments, message) in wrong {
            let run = await execute(arguments)
            #expect(run.status == .usage && run.output.isEmpty)
            #expect(run.diagnostics == message)
        }
    }

    @Test func noAgentEndsWithFive() async {
        let nobody = CommandFailure(.unreachable, "no agent answers at 127.0.0.1:7420: connection refused")
        let run = await execute("status", unreachable: nobody)
        #expect(run.status == .unreachable)
        #expect(run.diagnostics == "godwit: no agent answers at 127.0.0.1:7420: connection refused\n")
    }

    @Test func globalOptionsReachTheConnection() async {
        let agent = ScriptedAgent().answer(Scene.status)
        let run = await execute(
            "--agent",
            "a:1",
            "--timeout",
            "5s",
            "status",
            "--agent",
            "b",
            "--identity",
            "/x.pem",
            "-o",
            "json",
            agent: agent
        )
        #expect(run.status == .success && run.output.hasPrefix(#"{"cluster":"lab""#))
        let connections = agent.state.withLock { $0.connections }
        #expect(connections.count == 1)
        #expect(Set(connections.first?.agents ?? []) == ["a:1", "b"])
        #expect(connections.first?.identity == "/x.pem" && connections.first?.timeout == .seconds(5))
        #expect(agent.state.withLock { $0.closedCount } == 1)
    }

    @Test func aConnectionIsClosedAlsoAfterAFailure() async {
        let agent = ScriptedAgent().fail(failure(.notFound, "no"))
        _ = await execute("node", "show", "x", agent: agent)
        #expect(agent.state.withLock { $0.closedCount } == 1)
    }

    @Test func submittingSendsTheDocumentAsItIs() async throws {
        let folder = try TemporaryFolder()
        let path = try folder.write("job.yaml", "name: linpack\n")
        let agent = ScriptedAgent().answer(
            WireJobSubmitReply.with {
                ($0.id, $0.name, $0.node) = ("k3vq", "linpack", "node1")
                $0.admission.verdict = .bestEffort
            }
        )
        let run = await execute("job", "submit", path, agent: agent)
        #expect(run.status == .success)
        #expect(run.output == "linpack starts on node1; it has no deadline and uses idle CPU\n")
        let request = try #require(agent.requests(WireJobSubmitRequest.self).first)
        #expect(request.document.content == Data("name: linpack\n".utf8))
        #expect(request.document.name == path && request.document.workingDirectory == folder.path)
        #expect((1...64).contains(request.idempotencyKey.utf8.count) && !request.allowInfeasible)
        #expect(request.refuseMissing)
    }

    @Test func aDeadlineIsToldInTheReadersTime() {
        let reader = Presentation(
            usesColor: false,
            usesUnicode: true,
            width: nil,
            now: noon,
            calendar: .fixed(minutes: 330)
        )
        let reply = WireJobSubmitReply.with { reply in
            (reply.id, reply.name, reply.node) = ("k3vq", "linpack", "node1")
            reply.admission.verdict = .feasible
            reply.admission.deadlineUnixSeconds = noon + 3600
            reply.admission.predictedEndUnixSeconds = noon + 1800
        }
        let text = reader.submissionText(reply)
        #expect(
            text == "linpack starts on node1 and should be done 30 min before its deadline, 2026-11-21 18:30:00 +05:30"
        )
    }

    @Test func aSubmissionSaysWhatTheNodeLacks() async {
        let reply = WireJobSubmitReply.with { reply in
            (reply.id, reply.name, reply.node, reply.missing) = ("k3vq", "linpack", "node1", "/data/in")
            reply.admission.verdict = .bestEffort
        }
        let run = await execute("job", "submit", "-", agent: ScriptedAgent().answer(reply), input: "name: linpack")
        #expect(run.status == .success)
        #expect(run.output == "linpack was submitted, but cannot start: node node1 has no /data/in\n")
    }

    @Test func `A slow command shows what delays it`() async {
        let agent = ScriptedAgent()
            .answer(WireJobShowReply.with { $0.job.waitsFor = "Its node n2 does not answer." })
            .answer(WireJobCancelReply.with { $0.state = "cancelled" })
        agent.state.withLock { $0.isHeldUp = true }
        let run = await execute("job", "cancel", "x", agent: agent)
        #expect(run.status == .success && run.output == "x is cancelled\n")
        #expect(run.diagnostics == "godwit: cancelling x is held up: Its node n2 does not answer\n")
    }

    @Test func standardInputIsADocumentToo() async throws {
        let agent = ScriptedAgent().answer(WireJobPlanReply.with { $0.admission.verdict = .bestEffort })
        let run = await execute("job", "plan", "-", agent: agent, input: "name: x\n")
        #expect(run.status == .success)
        let document = try #require(agent.requests(WireJobPlanRequest.self).first?.document)
        #expect(document.content == Data("name: x\n".utf8) && document.name == "<stdin>")
        #expect(document.workingDirectory.hasPrefix("/"))
    }

    @Test func anInfeasibleJobEndsWithFour() async {
        let plan = WireJobPlanReply.with {
            ($0.name, $0.admission.verdict, $0.admission.reason) = (
                "late", .infeasible, "It needs 3.00 vCPUs, 2.00 are free."
            )
        }
        let planned = await execute("job", "plan", "-", agent: ScriptedAgent().answer(plan), input: "name: late")
        #expect(planned.status == .refused && planned.output.contains("It needs 3.00 vCPUs"))

        let refusal = WireFailure.with {
            ($0.code, $0.message, $0.reason.code) = (.conflict, "the deadline of 'late' cannot be kept", "infeasible")
        }
        let refusing = ScriptedAgent().fail(CommandFailure(refusal))
        let refused = await execute("job", "submit", "-", agent: refusing, input: "name: late")
        #expect(refused.status == .refused)
        #expect(refused.diagnostics == "godwit: the deadline of 'late' cannot be kept\n")
        #expect(refusing.requests(WireJobPlanRequest.self).isEmpty)

        let feasible = ScriptedAgent().fail(failure(.conflict, "there is a job 'late' already"))
        #expect(await execute("job", "submit", "-", agent: feasible, input: "name: late").status == .failure)
    }

    @Test func aSubmissionIsRepeatedOnceWithTheSameKey() async {
        let agent = ScriptedAgent().answer(WireJobSubmitReply.with { ($0.id, $0.name) = ("k", "x") })
            .fail(failure(.unavailable, "the connection was closed"))
        let run = await execute("job", "submit", "-", agent: agent, input: "name: x")
        let keys = agent.requests(WireJobSubmitRequest.self).map(\.idempotencyKey)
        #expect(run.status == .success && keys.count == 2 && keys[0] == keys[1])
    }

    @Test func problemsOfADocumentAreShownInTheirPlaces() async throws {
        var refusal = WireFailure.with { ($0.code, $0.message) = (.invalid, "<stdin> has 1 problem") }
        refusal.problems = [
            .with { ($0.line, $0.column, $0.path, $0.message) = (2, 1, "cpsu", "unknown key; did you mean cpus?") }
        ]
        let run = await execute(
            "job",
            "submit",
            "-",
            agent: ScriptedAgent().fail(CommandFailure(refusal)),
            input: "name: x\ncpsu: 2\n"
        )
        #expect(run.status == .failure)
        #expect(
            run.diagnostics == """
                <stdin>:2:1: cpsu: unknown key; did you mean cpus?
                    2 | cpsu: 2
                      | ^
                godwit: <stdin> has 1 problem; nothing was submitted

                """
        )
    }

    @Test func `Waiting ends with the job's outcome`() async {
        func agent(_ state: String, _ message: String) -> ScriptedAgent {
            let agent = ScriptedAgent().answer(
                WireJobSubmitReply.with { ($0.id, $0.name) = (Scene.linpack.id, "linpack") }
            )
            .answer(
                WireJobShowReply.with {
                    $0.job = Scene.linpack
                    ($0.job.state, $0.job.message, $0.job.endedUnixSeconds) = (state, message, noon + 49)
                }
            )
            agent.state.withLock {
                // The agent restarts in the middle: the watch goes on.
                $0.watch = [
                    [Scene.watch(1) { $0.state = "running" }], [],
                    [
                        Scene.watch(49) {
                            $0.state = state
                            $0.endedUnixSeconds = noon + 49
                        }
                    ],
                ]
            }
            return agent
        }
        let completed = await execute(
            "job",
            "submit",
            "-",
            "--wait",
            agent: agent("completed", ""),
            input: "name: linpack"
        )
        #expect(completed.status == .success)
        #expect(
            completed.output.hasSuffix("It completed at 2026-11-21 12:00:49 (1 s ago), 41 s before its deadline.\n")
        )
        #expect(completed.diagnostics == "godwit: the agent closed the connection; reconnecting\n")
        let failed = await execute(
            "job",
            "submit",
            "-",
            "--wait",
            agent: agent("failed", "It ended with exit code 3."),
            input: "x"
        )
        #expect(failed.status == .failure)
        #expect(
            failed.diagnostics.hasSuffix(
                "godwit: job linpack failed: It ended with exit code 3; see 'godwit job explain k3vq7m2xw5ab'\n"
            )
        )
    }

    @Test func `A job's outcome is reported although its agent has stopped`() async {
        let agent = ScriptedAgent().answer(WireJobSubmitReply.with { ($0.id, $0.name) = ("k3vq7m2xw5ab", "linpack") })
        var ended = Scene.linpack
        (ended.state, ended.endedUnixSeconds) = ("completed", noon + 49)
        let last = WireJobWatchReply.with { $0.jobs = [ended] }
        agent.state.withLock { $0.watch = [[last]] }
        // The submission and the watch succeed.
        let gone = agent.fail(nil, CommandFailure(.unreachable, "connection refused"))
        let run = await execute("job", "submit", "-", "--wait", agent: gone, input: "name: linpack")
        #expect(run.status == .success && run.output.contains("It completed at 2026-11-21 12:00:49"))
    }

    @Test func followedOutputGoesOnUntilTheJobHasEnded() async {
        let agent = ScriptedAgent().answer(
            WireJobShowReply.with { ($0.job.state, $0.job.endedUnixSeconds) = ("completed", noon) }
        )
        let line = WireLogLine.with { ($0.text, $0.timeUnixSeconds) = (Data("one".utf8), noon) }
        agent.state.withLock {
            $0.logs = [.with { $0.lines = [line] }]
            $0.logsFailure = CommandFailure(.unreachable, "what it wrote on n1 cannot be read now")
        }
        let run = await execute("job", "logs", "-f", "x", agent: agent)
        // Asked once more, since the agent could have restarted; then the reason is told.
        #expect(run.status == .unreachable && run.output == "one\n")
        #expect(agent.requests(WireJobLogsRequest.self).count == 2)
        #expect(run.diagnostics.hasSuffix("godwit: what it wrote on n1 cannot be read now\n"))
    }

    @Test func outputThatWasReadIsNotShownAgainAfterARestart() {
        func line(_ time: Double, _ text: String) -> WireLogLine {
            .with { ($0.timeUnixSeconds, $0.text) = (time, Data(text.utf8)) }
        }
        let lines = [line(1, "a"), line(2, "b"), line(2, "b"), line(2, "c"), line(3, "d")]
        var place = LogCursor()
        #expect(!place.hasPosition && place.unseenLines(Array(lines.prefix(3))).count == 3)
        place.begin()
        #expect(place.unseenLines(Array(lines.prefix(2))).isEmpty)
        #expect(place.unseenLines(Array(lines.dropFirst(2))).map(\.text) == [Data("c".utf8), Data("d".utf8)])
        #expect(!place.hasGap)
        // Only the last lines came again, and they are all new.
        place.begin()
        #expect(place.unseenLines([line(4, "e"), line(3.5, "from the other stream")]).count == 2 && place.hasGap)
        // After a tail, others of the first line's time are not wanted.
        var tail = LogCursor()
        #expect(tail.unseenLines([line(2, "c")]).count == 1)
        tail.begin(isTail: true)
        #expect(tail.unseenLines(lines).map(\.text) == [Data("d".utf8)])
    }

    @Test func aWatchThatNeverBeganIsNotRepeated() async {
        let agent = ScriptedAgent()
        let run = await execute("job", "watch", "x", agent: agent)
        #expect(run.status == .unreachable && agent.requests(WireJobWatchRequest.self).count == 1)
    }

    @Test func `A resize request distinguishes the values to keep`() async throws {
        func request(_ arguments: String...) async throws -> WireJobResizeRequest {
            let agent = ScriptedAgent()
            #expect(await execute(["job", "resize", "x"] + arguments, agent: agent).status == .success)
            return try #require(agent.requests(WireJobResizeRequest.self).first)
        }
        let pinned = try await request("--cpus", "1.5", "--memory", "1GiB")
        #expect(pinned.vcpus == 1.5 && pinned.cpuLimitVcpus == 0 && pinned.memoryBytes == 1 << 30)
        let freed = try await request("--auto", "--cpu-limit", "none")
        #expect(freed.hasVcpus && freed.vcpus == 0 && freed.cpuLimitVcpus == -1 && freed.memoryBytes == 0)
        let untouched = try await request("--cpu-limit", "2")
        #expect(!untouched.hasVcpus && untouched.cpuLimitVcpus == 2)
    }

    @Test func logsGoWhereTheJobWroteThem() async {
        let agent = ScriptedAgent()
        func line(_ text: String, error: Bool = false, partial: Bool = false) -> WireLogLine {
            .with {
                ($0.text, $0.isStderr, $0.isPartial) = (Data(text.utf8), error, partial)
                $0.timeUnixSeconds = noon
            }
        }
        agent.state.withLock {
            $0.logs = [
                .with { $0.lines = [line("one"), line("oh", error: true), line("tw", partial: true)] },
                .with { $0.lines = [line("o"), line("dear", error: true)] },
            ]
        }
        let plain = await execute("job", "logs", "x", "--tail", "5", agent: agent)
        #expect(plain.output == "one\ntwo\n" && plain.diagnostics == "oh\ndear\n")
        let timed = await execute("job", "logs", "x", "-t", "--stdout", agent: agent)
        #expect(timed.output == "2026-11-21 12:00:00 one\n2026-11-21 12:00:00 two\n")
        let requests = agent.requests(WireJobLogsRequest.self)
        #expect(requests.map(\.tailLines) == [5, 0] && requests.map(\.noStderr) == [false, true])
    }

    @Test func explainingDrawsAFigure() async throws {
        let folder = try TemporaryFolder()
        let agent = ScriptedAgent().answer(Scene.finished)
        let run = await execute("job", "explain", "linpack", "--figure", "\(folder.path)/story.svg", agent: agent)
        #expect(run.status == .success && run.diagnostics == "wrote \(folder.path)/story.svg\n")
        #expect(try folder.read("story.svg").contains("frozen for a checkpoint"))
        let lost = await execute(["job", "explain", "x", "--figure", "/nowhere/at/all.svg"], agent: agent)
        #expect(lost.status == .failure && lost.diagnostics.hasPrefix("godwit: cannot create /nowhere/at/all.svg"))
    }

    @Test func watchingAListPrintsOnlyChanges() async {
        let agent = ScriptedAgent().answer(WireJobListReply.with { $0.jobs = [Scene.linpack] })
            .fail(nil, nil, nil, failure(.unavailable, "gone"))
        let run = await execute("job", "list", "--watch", agent: agent)
        #expect(run.status == .unreachable)
        #expect(run.output.split(separator: "\n").count == 2)
        #expect(agent.requests(WireJobListRequest.self).count == 4)
    }

    @Test func namesOfJobsCompleteWithoutDuplicates() async {
        let agent = ScriptedAgent().answer(
            WireJobListReply.with { $0.jobs = [Scene.render, Scene.linpack, Scene.linpack] }
        )
        let run = await execute("completions", "jobs", agent: agent)
        #expect(run.output == "linpack\nrender-frames-of-the-long-film\n")
    }

    @Test func anAuthorityIsMadeInANewAccount() async throws {
        let home = try TemporaryFolder()
        let variables = ["HOME": home.path]
        let made = await execute("ca", "init", "--cluster", "lab", variables: variables)
        #expect(made.status == .success, "\(made.diagnostics)")
        for folder in [".config", ".config/godwit", ".config/godwit/ca"] {
            var status = stat()
            #expect(unsafe stat("\(home.path)/\(folder)", &status) == 0 && status.st_mode & 0o777 == 0o700, "\(folder)")
        }
        let file = "\(home.path)/.config/godwit/identity.pem"
        let issued = await execute(
            "ca",
            "issue",
            "--user",
            "me",
            "--role",
            "admin",
            "--out",
            file,
            variables: variables
        )
        #expect(issued.status == .success, "\(issued.diagnostics)")
    }

    @Test func certificatesAreMadeAndShown() async throws {
        let folder = try TemporaryFolder()
        let place = ["--folder", folder.path]
        #expect(await execute(["ca", "init", "--cluster", "lab"] + place).status == .success)
        let file = "\(folder.path)/alice.pem"
        let issued = await execute(["ca", "issue", "--user", "alice", "--role", "submit", "--out", file] + place)
        #expect(issued.status == .success && issued.diagnostics.isEmpty)
        let shown = await execute(["ca", "show", file, "-o", "json"])
        let first = try #require(shown.output.split(separator: "\n").first)
        #expect(first.contains(#""kind":"user","cluster":"lab","user":"alice","right":"submit""#))
        #expect(shown.output.contains(#""kind":"authority""#) && !shown.output.contains("PRIVATE KEY"))
        let again = await execute(["ca", "init", "--cluster", "lab"] + place)
        #expect(again.status == .failure && again.diagnostics.contains("a CA already exists"))
        let node = await execute(["ca", "issue", "--node", "n1"] + place)
        #expect(node.status == .usage && node.diagnostics.contains("a node needs --site"))
    }
}
