import ControlMessages
import FoundationEssentials
import SwiftProtobuf
import Synchronization
import Testing

@testable import godwit

/// `job logs --follow` while the agent restarts.
struct FollowedLogsTests {
    private func lines(_ times: Double...) -> [WireLogLine] {
        times.map { time in .with { $0.timeUnixSeconds = time } }
    }

    @Test(arguments: [false, true])
    func `The log is asked for again, and in full once a line was read`(hasLines: Bool) async {
        let agent = ScriptedAgent().answer(WireJobShowReply.with { $0.job.state = "running" })
        agent.state.withLock {
            $0.logs = hasLines ? [.with { $0.lines = lines(1) }] : []
            $0.logsFailure = CommandFailure(.unreachable, "this agent is stopping")
        }
        let run = await execute("job", "logs", "-f", "-n", "5", "x", agent: agent)
        let tails = agent.requests(WireJobLogsRequest.self).map(\.tailLines)
        #expect(tails == [5] + Array(repeating: hasLines ? 0 : 5, count: JobFollower.reconnectLimit))
        #expect(run.status == .unreachable && run.output == (hasLines ? "\n" : ""))
    }

    @Test func `Lines that are out of order are not repeated`() {
        var place = LogCursor()
        #expect(place.unseenLines(lines(1, 4, 3)).count == 3)
        place.begin()
        // Agents up to 0.4.0 begin a rotated log with a notice that has the current time.
        #expect(place.unseenLines(lines(9, 1, 4, 3, 3, 5)) == lines(9, 3, 5))
    }
}
