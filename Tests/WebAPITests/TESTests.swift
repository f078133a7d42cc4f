import ControlMessages
import Foundation
import JobFile
import JobModel
import NIOHTTP1
import SwiftProtobuf
import Testing
import WebMessages
import YAML

@testable import WebAPI

/// Tasks become jobs, and jobs are shown as tasks.
struct TESTests {
    private static let executor = #""executors": [{"image": "alpine", "command": ["a"], "env": {"my_key": "hunter2"}}]"#
    private static let whole = """
        "name": "Align (1)", "tags": {"run_id": "7", "parent": null}, "volumes": ["/scratch"],
        "inputs": [
          {"path": "/in//a", "content": "hunter2", "url": "https://ignored.example.org"},
          {"path": "/in/b", "url": "https://example.org/b?hunter2", "content": "", "streamable": true},
          {"path": "/in/c", "url": "s3://bucket/c", "type": "DIRECTORY"},
          {"path": "/in/d", "url": "file:///srv/d%20e"}, {"path": "/in/d", "url": "file:///srv/d%20e"}],
        "outputs": [{"path": "/out/*/x", "path_prefix": "/out", "url": "https://example.org/x?hunter2"}],
        "resources": {"cpu_cores": 2, "ram_gb": 0.5, "disk_gb": 0, "zones": ["north"], "backend_parameters":
          {"Deadline": "1h", "cpu_time": "1m", "gpus": "2", "gpu_model": "A100", "VmSize": "hunter2"}}
        """

    private func convert(
        _ fields: String,
        executors: String = executor,
        secrets: Set<String> = ["s3"]
    ) throws -> JobSpecification {
        let task = try TESTask(json: Array("{\(executors), \(fields)}".utf8))
        let conversion = try TESConversion(task, key: "key", secretNames: secrets)
        let document = try YAMLDocument.read(Array(conversion.document.utf8))
        do { return try JobSpecificationParser.parse(document, folder: "", now: .epoch) } catch {
            throw APIError(.badRequest, conversion.message(for: error.problems))
        }
    }

    private func shown(_ job: JobSpecification, _ change: (inout WireJobShowReply) -> Void = { _ in }) throws -> TESJob
    {
        var reply = WireJobShowReply()
        (reply.job.id, reply.job.state, reply.specificationJson) = ("id", "queued", job.document.jsonText)
        change(&reply)
        return try #require(TESJob(reply))
    }

    @Test func `A task becomes a valid job`() throws {
        let job = try convert(Self.whole)
        #expect(job.name.hasPrefix(TESConversion.jobNamePrefix(for: "Align (")))
        #expect(job.environment.map(\.name) == ["my_key"] && job.labels.map(\.key) == ["parent", "run_id"])
        #expect(job.objective == .cpuTime(amount: .seconds(60), frame: .seconds(3600)))
        #expect(job.resources.gpus == 2 && job.resources.gpuKind?.model == "A100")
        #expect(job.resources.memory == .mebibytes(512) && job.container.disk == nil)
        let bucket = try #require(S3Location(text: "s3://bucket/c"))
        let sources: [InputFile.Source] = [
            .folder, .folder, .text("hunter2"), .url("https://example.org/b?hunter2"), .storageFolder(bucket),
            .node(path: "/srv/d e"),
        ]
        #expect(job.files.inputs.map(\.source) == sources && job.files.secretNames == ["s3"])
        #expect(try convert(#""name": "\#(String(repeating: "é", count: 500))""#).name.count == 63)
    }

    @Test func `Private values are only where the cluster encrypts them`() throws {
        var job = try convert(Self.whole)
        (job.environment, job.sensitiveFields) = ([], job.sensitiveFields.map { _ in "" })
        #expect(!job.document.jsonText.contains("hunter2"))
    }

    @Test func `Several executors become steps with private environments`() throws {
        let executors = """
            "executors": [{"image": "a", "command": ["a"], "ignore_error": true},
              {"image": "b", "command": ["b"], "env": {"A": "hunter2"}}]
            """
        var job = try convert(#""volumes": ["/v"]"#, executors: executors)
        #expect(job.steps?.map(\.ignoresError) == [true, false])
        #expect(try shown(job).task(.basic).executors?.map(\.env) == [nil, ["A": "hunter2"]])
        job.sensitiveFields = [""]
        #expect(!job.document.jsonText.contains("hunter2"))
    }

    @Test func `Each bucket gets its own secret, the common one, or none`() throws {
        let inputs = #""inputs": [{"path": "/a", "url": "s3://lab:scans/a"}, {"path": "/b", "url": "s3://open/b"}]"#
        #expect(try convert(inputs, secrets: ["s3.lab.scans"]).files.inputs.map(\.login) == ["s3.lab.scans", nil])
        #expect(try convert(inputs, secrets: ["s3", "s3.open"]).files.inputs.map(\.login) == ["s3", "s3.open"])
    }

    @Test func `Each view has its fields`() throws {
        let job = try shown(convert(Self.whole))
        #expect(try job.task(.minimal).json == #"{"id":"id","state":"QUEUED"}"#)
        let (basic, full) = (job.task(.basic), job.task(.full))
        #expect(basic.inputs?[0].content == nil && basic.logs?[0].systemLogs == nil)
        #expect(full.inputs?[0].content == "hunter2" && full.logs?[0].systemLogs?.first?.contains("VmSize") == true)
        for field in ["streamable", "path_prefix", "backend_parameters", "cpu_time"] {
            #expect(try full.json.contains(field) && !full.legacy.json.contains(field))
        }
    }

    @Test func `A task that has started is running until it ends`() throws {
        let job = try convert(Self.whole)
        for state in ["queued", "starting", "checkpointing", "migrating", "suspended", "stopping", "unknown"] {
            #expect(try shown(job) { ($0.job.state, $0.job.startedUnixSeconds) = (state, 1) }.state == .running)
        }
        let ends: [([String: Double], TESTask.State, Int?)] = [
            (["exitCode": 3], .executorError, 3), (["signal": 9], .executorError, 137),
            (["exitCode": 0], .systemError, 0), ([:], .systemError, nil),
        ]
        for (numbers, state, code) in ends {
            let task = try shown(job) {
                ($0.job.state, $0.job.endedUnixSeconds, $0.exitReason.numbers) = ("failed", 1, numbers)
            }.task(.basic)
            #expect(task.state == state && task.logs?[0].logs.first?.exitCode == code)
        }
    }

    @Test(arguments: [
        (#""inputs": [{"content": "hunter2"}]"#, "inputs[0].path: this field is required"),
        (#""inputs": [{"path": "/a", "url": "gs://hunter2"}]"#, "inputs[0].url: write"),
        (#""inputs": [{"path": "/a", "url": "file://host/a"}]"#, "inputs[0].url: write"),
        (#""inputs": [{"path": "/a", "url": "https://ada:hunter2@example.org/"}]"#, "inputs[0]: this URL"),
        (#""outputs": [{"path": "/a/*", "url": "/b"}]"#, "outputs[0].path_prefix: "),
        (#""resources": {"cpu_cores": "hunter2"}"#, "resources.cpu_cores: "),
        (#""resources": {"cpu_cores": -1}"#, "resources.cpu_cores: "),
        (#""resources": {"ram_gb": 1e300}"#, "resources.ram_gb: "),
        (#""resources": {"backend_parameters": {"deadline": "1h"}}"#, "cpu_time"),
        (#""resources": {"backend_parameters": {"a": "1"}, "backend_parameters_strict": true}"#, "unsupported: a"),
        (#""name": "hunter2"#, "one JSON object"),
    ])
    func `A refusal names the field and no private value`(fields: String, words: String) {
        let message = #expect(throws: APIError.self) { try convert(fields) }?.details.detail ?? ""
        #expect(message.contains(words) && !message.contains("hunter2"))
    }

    @Test func `Tags pair up by position, and an empty value matches any`() throws {
        let job = try shown(convert(Self.whole))
        for query in ["tag_key=parent", "tag_key=parent&tag_key=run_id&tag_value=&tag_value=7", "state=QUEUED"] {
            #expect(try TESQuery(queryItems(query)).matches(job))
        }
        for query in ["tag_key=other", "tag_key=run_id&tag_value=8", "name_prefix=align", "state=PAUSED"] {
            #expect(try !TESQuery(queryItems(query)).matches(job))
        }
        for query in ["tag_value=7", "page_size=2048", "view=ALL", "name=a"] {
            #expect(throws: APIError.self) { try TESQuery(queryItems(query)) }
        }
    }

    @Test func `Only a fallback to the older route repeats an unanswered submission`() async {
        let (keys, now) = (TESSubmissionKeys(), ContinuousClock.now)
        let answered = await keys.key(for: "task", isLegacy: false, now: now)
        let open = await keys.key(for: "task", isLegacy: false, now: now)
        await keys.markConfirmed(answered)
        #expect(open != answered)
        #expect(await keys.key(for: "other", isLegacy: true, now: now) != open)
        #expect(await keys.key(for: "task", isLegacy: true, now: now + .seconds(600)) != open)
        #expect(await keys.key(for: "task", isLegacy: true, now: now) == open)
        #expect(await keys.key(for: "task", isLegacy: true, now: now) != open)
    }
}
