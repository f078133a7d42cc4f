import JobModel
import ControlMessages
import SwiftProtobuf
import Testing

@testable import Reports
@testable import godwit

/// Tables, details and stories, compared with what was recorded and looked at.
struct TableTests {
    private func text(_ lines: [String]) -> String { lines.joined(separator: "\n") + "\n" }
    private let jobs = [Scene.linpack, Scene.render, Scene.waiting, Scene.failed]

    @Test func jobTables() throws {
        try expectGolden(text(Presentation.reader().jobTable(jobs)), "job-list.txt")
        try expectGolden(text(Presentation.reader(width: 80).jobTable(jobs)), "job-list-80.txt")
        try expectGolden(text(Presentation.reader(unicode: false, color: true).jobTable(jobs)), "job-list-color.txt")
    }

    @Test(arguments: [40, 50, 60, 72, 80, 100, 120, 160, 200])
    func noLineIsWiderThanTheTerminal(width: Int) {
        let style = Presentation.reader(width: width)
        let all = [
            style.jobTable(jobs), style.nodeTable([Scene.node]), style.jobDetail(Scene.shown),
            style.status(Scene.status),
            style.nodeDetail(.with { $0.node = Scene.node }), style.historyLines(Scene.finished),
        ]
        // Tables keep what identifies a row even where it does not fit.
        for line in all.joined() where width >= 60 { #expect(columns(of: line) <= width, "\(line)") }
        for line in all.joined() { #expect(!line.hasSuffix(" "), "\(line)") }
    }

    @Test func oneJob() throws {
        try expectGolden(text(Presentation.reader().jobDetail(Scene.shown)), "job-show.txt")
        var iterative = WireJobShowReply()
        iterative.job = Scene.render
        iterative.speed.fixedSeconds = 12
        iterative.speed.divisibleCpuSeconds = 730
        iterative.speed.iterationsSeen = 7
        try expectGolden(text(Presentation.reader(width: 80).jobDetail(iterative)), "job-show-iterative.txt")
        var ended = WireJobShowReply()
        ended.job = Scene.failed
        ended.exit = "killed by signal 9: out of memory"
        try expectGolden(text(Presentation.reader(width: 80).jobDetail(ended)), "job-show-failed.txt")
    }

    @Test func nodes() throws {
        try expectGolden(text(Presentation.reader().nodeTable([Scene.node])), "node-list.txt")
        let reply = WireNodeShowReply.with {
            $0.node = Scene.node
            $0.node.processor = .with {
                ($0.architecture, $0.stateBytes, $0.criu) = ("amd64", 2696, "4.2")
                $0.features = [
                    "sse3", "ssse3", "fma", "sse4_1", "sse4_2", "movbe", "popcnt", "aes", "avx", "f16c", "avx2", "bmi2",
                ]
            }
            $0.jobs = [Scene.linpack]
        }
        try expectGolden(text(Presentation.reader(width: 80).nodeDetail(reply)), "node-show.txt")
    }

    @Test func cluster() throws { try expectGolden(text(Presentation.reader().status(Scene.status)), "status.txt") }

    @Test func stories() throws {
        try expectGolden(
            text(Presentation.reader(width: 100).historyLines(Scene.explanation)),
            "job-explain-running.txt"
        )
        try expectGolden(
            text(Presentation.reader(width: 80, now: noon + 100).historyLines(Scene.finished)),
            "job-explain-finished.txt"
        )
        var failed = WireJobExplainReply()
        failed.job = Scene.failed
        try expectGolden(text(Presentation.reader(width: 80).historyLines(failed)), "job-explain-failed.txt")
    }

    @Test func `A history merges only long runs of one kind`() {
        let iterations = (1...4).map { Scene.decision($0, 40, .iterationCompleted, "Iteration \($0) of 9.") }
        #expect(HistoryStep.steps(Array(iterations.dropLast()), style: .reader()).count == 3)
        #expect(HistoryStep.steps(iterations, style: .reader()).count == 1)
        let byHand = (1...4).map { Scene.decision($0, 40, .resized, "Resized by bob.", ["allocationVCPUs": 2]) }
        #expect(HistoryStep.steps(byHand, style: .reader()).count == 4)
        #expect(HistoryStep.steps([], style: .reader()).isEmpty)
        let checkpoints = (0..<5).map { number in
            WireDecision.with { decision in
                (decision.kind, decision.timeUnixSeconds) = ("checkpointed", noon + 10 * Double(number))
                decision.sentence = "Checkpoint \(number + 1)."
            }
        }
        #expect(
            HistoryStep.steps(checkpoints, style: .reader()).map(\.message) == [
                "5 checkpoints were taken within 40 s. The last: Checkpoint 5."
            ]
        )
    }

    @Test func `Paging after a restore appears only in the full history`() {
        let restored = Scene.decision(1, 40, .restored, "Restored.", ["generation": 1])
        #expect(restored.isRelevant(to: Scene.linpack))
        #expect(!Scene.decision(2, 40, .restored, "It ran again after 0.10 s.").isRelevant(to: Scene.linpack))
    }

    @Test func aRefusedMemoryLimitIsOneStep() {
        let (mebibyte, gibibyte) = (Double(1 << 20), Double(1 << 30))
        let limits = ["refusedMemoryBytes": 50 * mebibyte, "memoryBytes": gibibyte]
        let refusal = Scene.decision(2, 40.1, .warned, "It keeps its limit.", limits)
        let undo = Scene.decision(3, 40.1, .resized, "Resized by node1.", ["memoryBytes": gibibyte])
        var wish = Scene.decision(1, 40, .resized, "Resized by bob.", ["memoryBytes": 50 * mebibyte])
        #expect(HistoryStep.steps([wish, refusal, undo], style: .reader()).map(\.message) == ["It keeps its limit."])
        let later = Scene.decision(3, 99, .resized, "Resized by bob.", ["memoryBytes": 2 * gibibyte])
        #expect(HistoryStep.steps([wish, refusal, later], style: .reader()).map(\.decisions[0].sequence) == [2, 3])
        // What else was changed with it is done.
        wish.numbers["cpuLimitVCPUs"] = 1
        #expect(HistoryStep.steps([wish, refusal, undo], style: .reader()).map(\.decisions[0].sequence) == [1, 2])
    }

    @Test func aJobThatUsesIdleCPUTellsItsChangesOnlyWhenAskedForAll() {
        var reply = WireJobExplainReply()
        reply.job = Scene.waiting
        reply.decisions = [
            Scene.decision(1, 40, .admitted, "It has no deadline and uses idle CPU."),
            Scene.decision(2, 40, .started, "Started 0.10 s after its submission."),
            Scene.decision(3, 41, .resized, "Raised by the policy.", ["previousVCPUs": 1, "allocationVCPUs": 2]),
            Scene.decision(4, 42, .resized, "Resized by bob.", ["allocationVCPUs": 2]),
        ]
        let brief = text(Presentation.reader(width: 200).historyLines(reply))
        #expect(!brief.contains("--deadline"))
        var late = reply
        late.job = Scene.render
        #expect(text(Presentation.reader(width: 200).historyLines(late)).contains("job update zz2vq7m2xw5c --deadline"))
        #expect(brief.contains("Started 0.10 s") && brief.contains("Resized by bob."))
        #expect(!brief.contains("Raised by the policy."))
        #expect(brief.split(separator: "It has no deadline and uses idle CPU.").count == 2, "once")
        #expect(
            text(Presentation.reader(width: 100).historyLines(reply, includesAll: true)).contains(
                "Raised by the policy."
            )
        )
    }
}
