import ClusterState
import JobModel
import Testing

/// What a failed program tells its caller.
struct FailureMessageTests {
    @Test func `A message is one bounded line of plain text`() {
        #expect(FunctionCall.failureMessage(from: " Not a\r\nPNG \u{1B}[2J\u{202E}\n") == "Not a PNG [2J")
        #expect(FunctionCall.failureMessage(from: "\n \t") == nil)
        let long = FunctionCall.failureMessage(from: String(repeating: "\u{301}", count: 5000))
        #expect(long?.unicodeScalars.count == FunctionCall.failureMessageLimit)
    }

    @Test func `A restricted call stores why it has no message, and none of the words`() throws {
        var job = FunctionWorld.specification()
        #expect(job.storableFailureMessage(from: "Doe-Jane\n") == "Doe-Jane")
        job.allowedSites = [SiteID(rawValue: "north")]
        let notice = try #require(job.storableFailureMessage(from: "Doe-Jane\n"))
        #expect(!notice.contains("Doe") && notice.contains("may not leave site north"))
        #expect(job.storableFailureMessage(from: "\n") == nil)
    }

    @Test(arguments: [0, 1])
    func `Only the message of the last attempt is kept`(retries: Int) throws {
        var world = FunctionWorld()
        var job = FunctionWorld.specification()
        job.retries.limit = retries
        let refusal = world.apply(job)
        #expect(refusal == nil)
        world.write("scan.pdf")
        world.list()
        world.pass()
        let id = try #require(world.live.first).id
        let first = Incarnation(rawValue: 1)
        let now = world.now
        let explanation = Command.function(.explainFailure(job: id, incarnation: first, message: "No\nPNG", time: now))
        let commands: [Command] = [
            .job(.begin(job: id, node: NodeID(rawValue: "n1"), time: now)),
            .job(.started(job: id, incarnation: first, time: now)),
            explanation,
            .job(.exited(job: id, incarnation: first, exit: .exited(code: 2), consumed: nil, time: now)),
        ]
        for command in commands {
            let outcome = world.state.apply(command)
            #expect(outcome.refusal == nil)
        }
        let expected: String? = retries == 0 ? "No PNG" : nil
        #expect(world.state.job(id)?.call?.failureMessage == expected)
        let late = world.state.apply(explanation)
        #expect(late.refusal?.code == .stale)
    }
}
