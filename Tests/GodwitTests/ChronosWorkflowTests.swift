import JobFile
import JobModel
import ForeignJobs
import Testing
import YAML

/// Chronos jobs with `parents`.
struct ChronosWorkflowTests {
    private static func job(_ name: String, _ keys: String) -> String {
        #"{"name": "\#(name)", "command": "true", "container": {"image": "alpine"}, "owner": "a@example.org", \#(keys)}"#
    }

    private static let fetch = job("Fetch", #""schedule": "R/2030-01-01T00:00:00Z/PT1H""#)
    private static let load = job("load", #""parents": ["Fetch"]"#)
    private static let other = job("other", #""schedule": "R/2030-01-01T00:00:00Z/PT2H""#)

    private static func read(_ text: String) throws(DocumentProblems) -> DocumentNode {
        try YAMLDocument.read(Array(text.utf8))
    }

    private static func convert(_ jobs: [String]) throws -> ForeignJob? {
        try ForeignJob(text: "[\(jobs.joined(separator: ",\n"))]", by: Submitter(), reader: read)
    }

    @Test func aListBecomesAWorkflowWithASchedule() throws {
        let job = try #require(try Self.convert([Self.load, Self.fetch]))
        #expect(job.isScheduled && job.differences(beyond: []).isEmpty)
        for leftOut: Set<String> in [[], ["notify"]] {
            let document = try Self.read(job.text(named: job.name, without: leftOut))
            let workflow = try #require(try Workflow(document, folder: "/", now: .epoch))
            #expect(workflow.schedule?.when.hasSuffix("/PT1H") == true)
            #expect(workflow.jobs.map(\.name) == ["fetch.fetch", "fetch.load"])
            #expect(workflow.jobs.map(\.after) == [[], [.init(job: "fetch.fetch")]])
            #expect(workflow.jobs.allSatisfy { $0.schedule == nil && ($0.notify != nil) == leftOut.isEmpty })
        }
    }

    @Test(arguments: [([load], "'Fetch' is not among these jobs"), ([fetch, load, other], "different schedule")])
    func whatIsNotOneWorkflowIsRefused(jobs: [String], words: String) {
        let error = #expect(throws: DocumentProblems.self) { try Self.convert(jobs) }
        #expect(error?.description.contains(words) == true)
    }

    @Test func filesAreGroupedByTheirParents() throws {
        let documents = try [Self.load, Self.other, "{name: own, image: alpine}", Self.fetch].map(Self.read)
        #expect(ForeignJob.chronosWorkflows(among: documents) == [[0, 3]])
    }

    @Test(arguments: [("after: [outside]", "is not in this workflow"), ("schedule: R//PT1M", "has a schedule already")])
    func aScheduledWorkflowRefusesWhatCannotBeRepeated(keys: String, words: String) {
        let text = "{workflow: w, schedule: R//PT1H, jobs: [{name: a, image: 'docker://alpine', \(keys)}]}"
        let error = #expect(throws: DocumentProblems.self) { try Workflow(Self.read(text), folder: "/", now: .epoch) }
        #expect(error?.description.contains(words) == true)
    }
}
