import ClusterSim
import Elasticity
import FoundationEssentials
import Queueing
import Testing

/// Recorded answers of a real agent; any other query finds nothing.
private struct RecordedCluster: ClusterSource {
    var answers: [String: String] = [:]

    init() throws {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "RecordedCluster.txt")
        for line in String(decoding: try Data(contentsOf: file), as: UTF8.self).split(separator: "\n").dropFirst() {
            let sides = line.split(separator: "\t")
            answers[String(sides[0])] = String(sides[1])
        }
    }

    func answer(to words: [String]) -> [UInt8]? { answers[words.joined(separator: " ")].map { Array($0.utf8) } }

    func decode<Value: Decodable>(_ type: Value.Type, from json: [UInt8]) throws -> Value {
        try JSONDecoder().decode(type, from: Data(json))
    }

    func trace(last seconds: Double = 160, questions: Int = 100) throws -> JobTrace {
        try JobTrace(of: self, last: seconds, before: 1_798_237_900, queryLimit: questions)
    }
}

/// The jobs and machines of a real cluster as a trace and classes.
struct FromClusterTests {
    private func needs(_ trace: JobTrace) -> [String] {
        trace.jobs.map { "\($0.name) \($0.cpus ?? 0) \(Int($0.megabytes)) \($0.gpus) \($0.account)" }
    }

    @Test func `The trace has the jobs, tasks and scheduled runs that ran, and not their parents`() throws {
        let trace = try RecordedCluster().trace()
        let wanted = [
            "plain 0.5 64 0 me", "due 1.0 0 0 me", "sweep[0] 1.0 32 0 me", "sweep[1] 1.0 32 0 me",
            "sweep[2] 1.0 32 0 me", "tick[1] 0.1 0 0 me", "g[1][0] 1.0 0 0 me", "g[1][1] 1.0 0 0 me",
            "etl.a 1.0 0 0 me", "etl.b 2.0 0 0 me", "plain#11 2.0 0 0 lab", "wide 2.0 0 0 me",
        ]
        #expect(needs(trace) == wanted)
        #expect(trace.jobs.filter(\.isScheduled).map(\.name) == ["tick[1]", "g[1][0]", "g[1][1]"])
        let plain = trace.jobs[0]
        let due = trace.jobs[1]
        let times: [Double?] = [
            plain.submitted, plain.declaredSeconds, plain.deadline, due.submitted, due.runSeconds, due.deadline,
        ]
        #expect(times.map { $0.map { Int($0 * 10) } } == [0, 600, nil, 4, 30, 600])
        let notes = ["Jobs that still wait or run are left out: 8.", "Jobs that never ran are left out: 1."]
        #expect(trace.notes == notes)
        #expect(try RecordedCluster().trace(last: 60).jobs.map(\.name) == ["plain", "wide"])
    }

    @Test(arguments: ["ghu6jhhzo5pu", "5xxfrhseujm6"])
    func `GPUs count with and without a model`(job: String) throws {
        var cluster = try RecordedCluster()
        cluster.answers["job show r5pennrmvtbi"] = cluster.answers["job show \(job)"]
        #expect(try cluster.trace().jobs[0].gpus == 2)
    }

    @Test func `Unknown resources are estimated, with a note`() throws {
        var cluster = try RecordedCluster()
        cluster.answers["job show farg6ki7b7qc"] = nil
        let forgotten = try cluster.trace()
        #expect(needs(forgotten).contains("plain#11 0.5 64 0 lab"))
        #expect(forgotten.notes.last?.hasSuffix("same name and user: 1.") == true)
        let brief = try cluster.trace(last: 86400, questions: 1)
        let counts = brief.notes.map { String($0.split(separator: " ").last ?? "") }
        #expect(counts == ["8.", "2.", "1.", "1.", "7.", "remembers."], "\(brief.notes)")
    }

    @Test func `Permanent nodes become classes beside the autoscaled ones`() throws {
        var cluster = try RecordedCluster()
        let others = """
            {"name":"node2","capacityVcpus":2,"memoryBytes":"25273000000"},{"name":"large-1","capacityVcpus":8},\
            {"name":"node3","capacityVcpus":2,"state":"lost"},{"name":"node4","capacityVcpus":4,"gpus":[{}]},
            """
        cluster.answers["node list"]?.replace(#""nodes":["#, with: #""nodes":["# + others)
        cluster.answers["scale status"]?.replace(
            "}]}",
            with: #","timedBootSeconds":70}],"machines":[{"name":"large-1"}]}"#
        )
        var table = try ClassTable.of(cluster).table
        try table.set("large.maximum=+2")
        let classes = try table.classes().map(\.settings)
        let found = classes.map {
            "\($0.name) \($0.minimum)-\($0.maximum) \($0.capacity.milliCPUs) \($0.capacity.wholeGPUs) \($0.bootSeconds)"
        }
        #expect(found == ["own 2-2 2000 0 0.0", "own-2 1-1 4000 1 0.0", "large 0-2 8000 0 70.0"])
        let large = classes[2]
        let values: [Double?] = [
            large.price, large.idleTimeout, large.wakeSeconds, large.bootTimeout, Double(large.capacity.memoryBytes),
        ]
        #expect(values == [0.7, 300, 70, nil, 0x1p34])
        #expect(large.budgets.map(\.amount) == [20, 300])
    }

    @Test(arguments: [
        ("{}", "give a longer --since"), (#"{"jobs":[{"id":7}]}"#, "`godwit job list --all` cannot be read"),
        (
            #"{"jobs":[{"id":"a","name":"b","submittedUnixSeconds":1e99,"startedUnixSeconds":1,"endedUnixSeconds":2}]}"#,
            "job b has impossible times"
        ),
    ])
    func `An unusable job list is reported with a remedy`(json: String, words: String) throws {
        var cluster = try RecordedCluster()
        cluster.answers["job list --all"] = json
        let problem = #expect(throws: TableProblem.self) { try cluster.trace() }
        #expect(problem?.description.contains(words) == true)
    }
}
