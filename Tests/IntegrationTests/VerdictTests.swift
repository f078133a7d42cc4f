import Testing
import Transport

@testable import integration

/// What the runner of scenarios makes of what they say.
struct VerdictTests {
    @Test func onlyTimeIsForgivenOnce() {
        #expect(Verdict(of: OutOfTime("x")) == .late)
        #expect(Verdict(of: RPCFailure(.deadlineExceeded, "x")) == .late)
        #expect(Verdict(of: RPCFailure(.unavailable, "x")) == .late)
        #expect(Verdict(of: Broken("x")) == .broken)
        #expect(Verdict(of: NotYet("x")) == .broken)
        #expect(Verdict(of: RPCFailure(.notFound, "x")) == .broken)
        #expect(throws: OutOfTime.self) { try expectInTime(false, "x") }
        #expect(throws: Broken.self) { try expect(false, "x") }
    }

    @Test func aScriptRunsAgainOnlyAfterATimeout() {
        #expect(Verdict.isTimeout(inScript: "godwit job wait a --timeout 2s: status 7, not 7 with 'goes on': "))
        #expect(Verdict.isTimeout(inScript: "godwit job show a: waited in vain for 'running': queued"))
        #expect(!Verdict.isTimeout(inScript: "godwit job exec a sh: status 0, not 5 with 'inside': "))
    }

    /// Statuses as wait(2) returns them: the exit status above the signal.
    static let statuses: [(Int32, Verdict)] = [
        (0, .kept), (1 << 8, .broken), (2 << 8, .broken), (3 << 8, .late), (9, .broken), (3 << 8 | 6, .broken),
    ]

    @Test(arguments: statuses)
    func processTellsItsVerdict(status: Int32, verdict: Verdict) {
        #expect(Verdict(status: status) == verdict)
    }

    @Test func whatPassesAloneIsShakyAndPassed() {
        var tally = Tally()
        tally.add("Quick", .kept, output: "q")
        tally.add("Slow", .late, output: "s")
        #expect(tally.again == ["Slow"])
        #expect(tally.failures == 1)
        tally.add("Slow", .kept, output: "s-alone")
        #expect(tally.again == [])
        #expect(tally.failures == 0)
        #expect(
            tally.summary == """
                shaky: Slow ran out of time and passed when it ran alone; see s and s-alone
                2 passed, 0 failed

                """
        )
    }

    @Test func whatIsBrokenHasNoSecondRun() {
        var tally = Tally()
        tally.add("Wrong", .broken, output: "w")
        tally.add("Slow", .late, output: "s")
        #expect(tally.again == ["Slow"])
        tally.add("Slow", .late, output: "s-alone")
        #expect(tally.again == [])
        #expect(tally.summary == "0 passed, 2 failed\n")
    }

    @Test func brokenPromiseInSecondRunFails() {
        var tally = Tally()
        tally.add("Slow", .late, output: "s")
        tally.add("Slow", .broken, output: "s-alone")
        #expect(tally.summary == "0 passed, 1 failed\n")
    }
}
