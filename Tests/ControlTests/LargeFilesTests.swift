import JobModel
import ClusterState
import ControlMessages
import Foundation
import Methods
import SwiftProtobuf
import Testing
import Transport

@testable import AgentTestSupport
@testable import Control
@testable import Replication

/// `plan` and `submit` agree on what is too large, and the documented sizes are not.
@Suite(.timeLimit(.minutes(10)))
struct LargeFilesTests {
    /// Jobs in two layers, each of the second behind all of the first.
    private static func layers(_ first: Int, _ second: Int, more: (Int) -> String = { _ in "" }) -> String {
        let names = (0..<first).map { "a\($0)" }
        let jobs = names.enumerated().map {
            "- {name: \($1), image: \($0 == 0 ? "&i {rootfs: /r}" : "*i"), \(more($0))}\n"
        }
        let later = (0..<second).map { "- {name: b\($0), image: *i, after: [\(names.joined(separator: ","))]}\n" }
        return "workflow: w\njobs:\n" + (jobs + later).joined()
    }

    private static func noise(_ count: Int, seed: Int) -> String {
        var generator = SeededGenerator(seed: UInt64(seed))
        var text = "x"
        while text.utf8.count < count { text += String(generator.next(), radix: 36) }
        return text
    }

    /// The documents are too long to be arguments of a test.
    enum File: CaseIterable {
        case wide, scripts, longArgument, longVariable, manyTexts, incompressible

        var text: String {
            let job = "name: a\nimage: {rootfs: /r}\n"
            let long = String(repeating: "x", count: 128 << 10)
            let texts: [String] = (0..<13).map { "- {to: /\($0), text: \(long.prefix(60 << 10))}\n" }
            return switch self {
            case .wide: layers(110, 110)
            case .scripts:
                layers(500, 0) { "command: [sh, -c, '\(String(repeating: "echo step \($0); ", count: 110))']" }
            case .longArgument: job + "command: [echo, \(long)]"
            case .longVariable: job + "env: {A: \(long.dropLast(2))}"
            case .manyTexts: job + "files:\n" + texts.joined()
            case .incompressible: layers(9, 0) { "env: {A: \(noise(100_000, seed: $0))}" }
            }
        }

        /// Nil when it is accepted.
        var refusal: String? {
            switch self {
            case .wide, .scripts: nil
            case .longArgument: "command[1] has 131072 bytes"
            case .longVariable: "env.A has 131072 bytes"
            case .manyTexts: "take more than 760 KiB"
            case .incompressible: "too large for one entry"
            }
        }
    }

    @Test(arguments: File.allCases) func planAndSubmitAgree(file: File) async throws {
        try await ClusterBench.with(["a"]) { _, agents in
            let (agent, content) = (agents[0], Data(file.text.utf8))
            try await ClusterBench.until { await agent.replica.state.encryptsSecrets }
            let planned = await failure { _ = try await agent.ask(.jobPlan, .with { $0.document.content = content }) }
            let submitted = await failure {
                _ = try await agent.ask(.jobSubmit, .with { $0.document.content = content })
            }
            #expect(planned?.message == submitted?.message)
            guard let refusal = file.refusal else {
                #expect(submitted == nil)
                #expect(await agent.replica.state.jobCount == (file == .wide ? 221 : 501))
                return
            }
            #expect(submitted?.code == .invalid && submitted?.message.contains(refusal) == true)
        }
    }

    @Test func onlyTheFirstWrongKeysGetAdvice() {
        let text = "name: a\nimage: alpine\n" + (0..<15_000).map { "key\($0): v\n" }.joined()
        let error = #expect(throws: DocumentProblems.self) {
            try DocumentReader().jobFile(Array(text.utf8), baseFolder: "/")
        }
        let problems = error?.problems ?? []
        let advised = problems.filter { $0.message.contains(";") }
        #expect(problems.count == 15_000 && advised.count == 100)
    }
}
