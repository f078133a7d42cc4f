import ControlMessages
import FoundationEssentials
import SwiftProtobuf
import Synchronization
import Testing

@testable import godwit

/// `godwit run` prints each byte once, or fails.
struct OutputDeliveryTests {
    /// The log of a container that begins after `before` and prints `text`.
    private func log(
        _ incarnation: UInt32,
        after before: String = "",
        _ text: String,
        ends: Bool = true
    ) -> [WireLogLine] {
        func marks(_ text: String, isEnd: Bool) -> [WireLogLine] {
            [text, ""].enumerated().map { index, text in
                var position = StreamPosition()
                let bytes = Array(text.utf8)
                position.advance(over: bytes.span, endsLine: false)
                var line = WireLogLine()
                line.isStderr = index == 1
                line.mark.offset = position.offset
                line.mark.checksum = position.checksum
                line.mark.isEnd = isEnd
                return line
            }
        }
        let parts = text.split(separator: "\n", omittingEmptySubsequences: false)
        let lines: [WireLogLine] = parts.enumerated().map { index, part in
            var line = WireLogLine()
            line.text = Data(part.utf8)
            line.isPartial = index == parts.count - 1
            return line
        }
        let all = marks(before, isEnd: false) + lines + (ends ? marks(before + text, isEnd: true) : [])
        return all.map { line in
            var line = line
            line.incarnation = incarnation
            return line
        }
    }

    private func run(_ lines: [WireLogLine], width: Int? = nil) async -> Run {
        let job = WireJobSummary.with { ($0.id, $0.name, $0.state) = ("j", "fit", "completed") }
        let agent = ScriptedAgent()
            .answer(WireJobSubmitReply.with { ($0.id, $0.name, $0.node) = ("j", "fit", "a") })
            .answer(WireJobShowReply.with { $0.job = job })
        agent.state.withLock {
            $0.logs = [.with { $0.lines = lines }]
            $0.watch = [[.with { $0.jobs = [job] }]]
        }
        let run = await execute("run", "docker://fit:1", agent: agent, width: width)
        #expect(agent.requests(WireJobSubmitRequest.self).map(\.isFollowed) == [true])
        return run
    }

    @Test func `The checksum is the CRC-32 of zlib`() {
        var position = StreamPosition()
        let bytes = Array("123456789".utf8)
        position.advance(over: bytes.span, endsLine: false)
        #expect(position == StreamPosition(offset: 9, checksum: 0xCBF4_3926))
    }

    @Test func `A replay is skipped wherever the checkpoint and the crash were`() async {
        let text = "one\n\nthree and more\nend"
        for crash in 0...text.count {
            for checkpoint in Set([0, crash / 2, crash]) {
                let first = log(1, String(text.prefix(crash)), ends: false)
                let second = log(2, after: String(text.prefix(checkpoint)), String(text.dropFirst(checkpoint)))
                let run = await run(first + second)
                #expect(run.output == text)
                #expect(run.status == .success)
            }
        }
    }

    @Test(arguments: ["c\nd\n", "", "c\n"])
    func `A replay that differs fails, except on a terminal`(replay: String) async {
        let lines = log(1, "a\nb\n", ends: false) + log(2, after: "a\n", replay)
        let piped = await run(lines)
        #expect(piped.status == .failure)
        #expect(piped.diagnostics.contains("mixes two runs"))
        #expect(await run(lines, width: 80).status == .success)
    }

    @Test func `Missing bytes fail, also at the start and the end, and in a log without marks`() async {
        let gap = WireLogLine.with { ($0.isGap, $0.isStderr) = (true, true) }
        let logs = [
            log(1, "a\n", ends: false) + log(2, after: "a\nb\n", "c\n"), log(1, after: "a\n", "b\n"),
            log(1, "a\n", ends: false), log(1, "a\n") + [gap], [gap],
        ]
        for lines in logs {
            let run = await run(lines)
            #expect(run.status == .failure)
            #expect(run.diagnostics.contains("a part of its output is missing"))
        }
    }

    @Test func `A gap between two containers waits for the earlier node`() {
        var delivery = OutputDelivery()
        delivery.begin(mayWait: true)
        #expect(delivery.unseenLines(log(2, after: "a\n", "b")).isEmpty)
        #expect(delivery.isWaiting)
        delivery.begin(mayWait: true)
        let lines = delivery.unseenLines(log(1, "a\n") + log(2, after: "a\n", "b"))
        delivery.finish()
        #expect(lines.flatMap(\.text) == Array("ab".utf8))
        #expect(delivery.faults.isEmpty)
    }
}
