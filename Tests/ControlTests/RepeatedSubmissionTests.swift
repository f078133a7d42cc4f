import ControlAPI
import ControlMessages
import JobModel
import Methods
import Testing
import Transport

@testable import AgentTestSupport
@testable import Control

/// What becomes of a submission whose answer was lost on the way.
@Suite struct RepeatedSubmissionTests {
    @Test(.timeLimit(.minutes(5)))
    func aRepetitionIsNotJudgedAgainstTheJobThatItMadeItself() async throws {
        try await ControlBench.with { control in
            // Nearly all that the node has until then: two of them do not fit.
            let text = ControlBench.job("solver", "resources: {cpus: 2}\nobjective: {cpuTime: 110s, frame: 60s}\n")
            let first = try await control.ask { try await $0.call(.jobSubmit, .document(text, key: "k")) }
            let second = try await control.ask { try await $0.call(.jobSubmit, .document(text, key: "k")) }
            #expect(first.id == second.id)
            let other = await control.failure { _ = try await $0.call(.jobSubmit, .document(text, key: "another")) }
            #expect(other?.code == .conflict)
        }
    }

    @Test(arguments: [
        ("a", "[first, build]", true), ("a", "[first, rebuild]", true), ("a@2", "[first]", true),
        ("b@2", "[first]", false), ("a@2", "[other]", false), ("a@2", "[first, other]", false),
    ])
    func aRepetitionMayNameTheImageThatWasBuiltMeanwhile(image: String, after: String, isRetry: Bool) throws {
        func job(_ image: String, after: String) throws -> JobSpecification {
            let text = "{name: train, image: {dataset: \(image)}, after: \(after)}"
            return try DocumentReader().jobSpecification(Array(text.utf8), name: "job", baseFolder: "/")
        }
        #expect(try job(image, after: after).isRetry(of: job("a", after: "[first, build]")) == isRetry)
    }
}
