import JobFile
import JobModel
import Testing

/// Holds every declared key to its declaration, so that nothing that was forgotten drops it silently.
struct JobKeyTests {
    /// Between them these have every key, with a value that is not its default; private values have `hunter2`.
    static let documents: [Sketch] = [
        [
            "name": "a", "kind": "iterative", "image": ["ociLayout": "/i", "reference": "v2"], "command": ["work"],
            "arguments": ["--fast"],
            "env": ["TOKEN": "hunter2"], "workingDirectory": "/work", "user": "1000",
            "mounts": [["source": "/data", "target": "/data", "readOnly": true]], "labels": ["project": "climate"],
            "resources": ["cpus": 2, "cpuLimit": 2, "memory": "1GiB", "gpus": 1, "processes": 64],
            "network": ["address": "automatic"],
            "objective": ["iterations": 3, "iterationTime": "10s", "startOverhead": "1s", "deadline": "1h"],
            "policy": "paper", "maxOverprogress": 0.1, "weight": 2,
            "constraints": ["site": "north", "role": "worker", "node": "node1", "labels": ["disk": "ssd"]],
            "spread": "pack",
            "retries": ["limit": 1, "backoff": "2s", "maximumBackoff": "1m"],
            "checkpoint": [
                "interval": "1m", "generations": 3, "recovery": "restart", "tcpEstablished": true, "replicas": 2,
                "otherSite": true, "spaceLimit": "1GiB",
            ],
            "onPartition": "continue",
            "notify": ["url": "https://example.org/hunter2", "mail": "ada@example.org", "on": "failure"],
        ],
        ["name": "a", "image": ["ociArchive": "/i.tar"], "objective": ["cpuTime": "10s", "deadline": "1m"]],
        ["name": "a", "image": ["rootfs": "/i"]], ["name": "a", "image": ["rootfsArchive": "/i.tar"]],
        ["name": "a", "image": ["registry": "alpine:3.20"]], SchedulingOptionsTests.whole, ContainerSetupTests.whole,
        JobFilesTests.whole,
        [
            "name": "a", "image": "/i", "array": ["indices": "1-9:2", "atOnce": 2], "retries": ["finalExitCodes": [2]],
            "schedule": ["when": "@daily", "zone": "UTC", "missed": "all", "missedAfter": "1h", "overlap": "wait"],
            "after": [["job": "b[1]", "on": "end"]], "ifNever": "wait",
        ],
        [
            "name": "a", "image": "/i", "expandCommand": true, "logFile": "/work/out", "checkpoint": ["portable": true],
            "resources": ["requireCpus": true], "stop": ["allProcesses": true, "atTimeLimit": true],
        ],
        ["name": "a", "image": "/i", "files": [["text": "hunter2", "to": "/a"]]],
        ["name": "a", "image": "/i", "files": [["from": "https://example.org/a?hunter2", "to": "/a"]]],
        ["name": "a", "image": "/i", "array": ["indices": "1-9", "reuse": true]],
        ServiceFileTests.whole, RouteFileTests.whole, FunctionFileTests.whole,
        ["function": "a", "image": "/i", "trigger": ["s3": "s3://b/in", "login": "key"], "retries": ["limit": 0]],
        ["function": "a", "image": "/i.tar", "runOn": ["cluster", "lambda"], "lambdaTimeLimit": "1m"],
        ["function": "a", "service": "model", "servicePath": "/predict", "trigger": ["dicom": "http://pacs:8042"]],
        [
            "service": "a", "image": "/i", "objective": ["cpu": 0.5], "health": ["command": ["true"]],
            "liveness": ["tcp": true, "port": 1],
        ],
        [
            "service": "a", "image": "/i", "port": 1, "route": [["tcp": 2]], "objective": ["requests": 4],
            "health": ["tcp": true], "liveness": ["command": ["true"]], "instances": "everyNode",
            "checkpoint": ["tcpEstablished": false, "recovery": "restore"],
        ],
        StagingTests.whole, ExtraContainerTests.whole, ExtraContainerTests.withInstanceVolumes,
        ["function": "a", "image": "/i", "trigger": ["dicomweb": "http://pacs/dicom-web?StudyDate=20270101-"]],
        ["function": "a", "image": "/i", "trigger": ["queue": "amqps://broker/lab/scans", "login": "broker"]],
        [
            "name": "a",
            "steps": [
                ["image": "/i.tar:v2", "command": ["a"], "env": ["A": "hunter2"], "stdout": "/a", "ignoreError": true],
                ["image": "alpine", "workingDirectory": "/work", "stdin": "/a", "stderr": "/b"],
            ],
        ],
        ["name": "a", "image": "/i", "secrets": [["name": "word", "mode": "0444"]]],
        ["service": "a", "image": "/i", "port": 1, "health": ["http": "/", "headers": ["Host": "a.test"]]],
        ["service": "a", "image": "/i", "restart": "onFailure"],
        ["service": "a", "image": "/i", "aliases": ["b", "my_c"]],
        ["service": "a", "image": "/i", "portAliases": [["port": 80, "to": 8080]]],
        ["service": "a", "image": "/i", "port": 1, "liveness": ["http": "/", "headers": ["Host": "a.test"]]],
        [
            "name": "a", "image": "/i", "datasets": [["name": "scans@2", "to": "/data"]],
            "output": ["dataset": "model"],
        ],
        ["name": "a", "image": "/i", "resources": ["gpus": ["memory": "8GiB", "shared": true, "checkpoint": true]]],
        ["name": "a", "image": "/i", "resources": ["gpus": ["count": 2, "optional": true]]],
        ["name": "a", "image": "/i", "resources": ["gpus": ["remote": "allowed"]]],
        ["name": "a", "image": "/i", "resources": ["gpus": 1], "objective": ["runTime": "1h", "deadline": "2h"]],
        ["name": "a", "image": "/i", "volumes": [["name": "home", "to": "/home/a", "readOnly": true]]],
        ["name": "a", "image": "/i", "volumes": [["name": "data", "to": "/data", "shared": true]]],
        ["name": "a", "image": "/i", "hold": true, "notBefore": "2090-01-01T00:00Z", "notAfter": "2091-01-01T00:00Z"],
        ["name": "a", "image": "/i", "checkpoint": ["onConflict": "wait"]],
        ["name": "a", "image": "/i", "resources": ["memory": "1GiB", "maxMemory": "2GiB"]],
        ["name": "a", "image": "/i", "resources": ["licences": ["solver": "2", "cfd_v2.1@flex": "1"]]],
        ["name": "a", "image": "/i", "failOnOOM": true], ["name": "a", "image": "/i", "failOnOOM": false],
        ["name": "a", "image": "/i", "checkpoint": ["keepFiles": true]],
        ["name": "a", "image": "/i", "files": [["from": "/conf", "to": "/etc/a", "readOnly": true]]],
        [
            "name": "a", "image": "/i", "volumes": [["name": "code", "to": "/code"]],
            "files": [["from": "/src", "to": "/code", "intoVolume": true]],
        ],
        [
            "name": "a", "image": "/i.tar",
            "volumes": [["name": "code", "to": "/code"], ["name": "modules", "to": "/code/lib", "fromImage": true]],
        ],
        [
            "service": "a", "image": ["dataset": "a"],
            "delivery": [
                "build": ["from": "https://example.org/a#main", "test": ["true"]], "interval": "5s", "timeLimit": "9m",
                "secrets": [["name": "word", "env": "WORD"]], "resources": ["cpus": 2],
            ],
        ],
        ["name": "a", "image": "/i", "constraints": ["excludeNode": ["n1", "n2"]]],
        ["name": "a", "image": "/i", "constraints": ["anyLabels": [["cpu": "zen3"], ["cpu": "zen4"]]]],
        ["name": "a", "batchScript": "#!/bin/sh hunter2"],
        ["name": "a", "image": "/i", "progress": ["pattern": "step ([0-9]+)", "file": "/log", "total": 500]],
        ["name": "a", "image": "/i", "stdin": "/in"], ["name": "a", "image": "/i", "stdin": ["text": "hunter2"]],
        ["name": "a", "image": "/i", "stdin": ["from": "https://example.org/a?hunter2"]],
        [
            "name": "a", "image": "/i", "nodes": ["count": 2, "ranks": 4, "severalSites": true, "startTimeout": "1m"],
            "launch": "mpi", "exclusive": true, "objective": ["runTime": "1h", "deadline": "2h"],
        ],
        ["name": "a", "image": "/i", "nodes": 2, "hostNetwork": true, "devices": ["example.com/rdma=all"]],
        ["name": "a", "image": "/i", "nestedContainers": true],
        ["name": "a", "image": ["dataset": "ada~train@2"]],
        [
            "name": "a", "output": ["dataset": "image"],
            "build": [
                "from": "https://example.org/a.git#main:b", "login": "token", "folder": "c", "file": "d", "target": "e",
                "args": ["A": "hunter2"], "base": "debian", "test": ["true"], "environmentOnly": true,
                "cuda": true, "gitVersion": "v1-0-g1234567",
                "key": .scalar(String(repeating: "a", count: 64), isQuoted: true),
            ],
        ],
        ["name": "a", "image": "/i", "output": ["to": "/o", "prefix": "/w", "paths": ["/w/a/x", "/w/b/x"]]],
        ["name": "a", "image": "/i", "datasets": [["name": "ada~code@2", "to": "/work", "copy": true]]],
        ["name": "a", "image": "/i", "output": ["dataset": "model", "always": true]],
        ["name": "a", "image": "/i", "output": ["to": "/o", "paths": ["/a", ["path": "/b", "required": false]]]],
        ["name": "a", "image": "/i", "stageOut": [["from": "/a", "to": "/b", "optional": true]]],
        ["name": "a", "image": "/i", "files": [["from": "/src", "to": "/src", "exclude": [".git", "*.log"]]]],
    ]

    /// A client replaces the other keys before it submits a job; `ImageBuildTests` has those.
    private static let storedKeys = JobKey.all.filter { key in !JobKey.imageBuild.contains { $0.path == key.path } }

    @Test func everyDocumentSurvivesWritingAndReading() throws {
        for document in Self.documents {
            // A key that the parser reads and the list lacks ends the test here: see `DocumentMapping`.
            let job = try JobSpecificationParser.parse(document.node, folder: "/", now: .epoch)
            #expect(try JobSpecificationParser.parse(job.document, folder: "/", now: .epoch) == job)
        }
    }

    @Test func formerKeysAreAcceptedAndStayInWhatEarlierReleasesRead() throws {
        let plain: Sketch = ["name": "a", "image": "/i"]
        let limit: Sketch = ["time": "1h", "signal": "USR1"]
        let current = plain.with("timeLimit", limit).with("objective", ["cpuTime": "10s", "deadline": "1m"])
        let job = try #require(parse(current))
        #expect(parse(plain.with("longestRun", limit).with("objective", ["cpuTime": "10s", "frame": "1m"])) == job)
        #expect(parse(current.with("longestRun", limit)) == nil)
        for key in ["longestRun", "frame"] {
            #expect(job.document.jsonText.contains(key) && !job.editableDocument.jsonText.contains(key))
        }
        #expect(try JobSpecificationParser.parse(job.editableDocument, folder: "/", now: .epoch) == job)
    }

    /// With the first test: a key that changes the job is written, or the job would not come back.
    @Test func everyKeyChangesTheJob() {
        // The objective implies the only kind that is allowed.
        for key in Self.storedKeys where key.path != "kind" {
            let changes = documents(with: key).contains { parse($0) != parse($0.filter { $0 != key.path }) }
            #expect(changes, "\(key.path) is not read, or no document of this test has it")
        }
    }

    @Test func everyPrivateKeyIsAmongThePrivateValues() throws {
        func count(in document: Sketch) -> Int {
            parse(document).map { job in
                (job.environment.map(\.value) + job.sensitiveFields).count { $0.contains("hunter2") }
            } ?? 0
        }
        for key in Self.storedKeys where key.isPrivate {
            let isHidden = documents(with: key).contains { count(in: $0) > count(in: $0.filter { $0 != key.path }) }
            #expect(isHidden, "\(key.path)")
        }
    }

    @Test func privateExtraKeysCanBeTakenOutAndPutBack() {
        var job = JobSpecification(name: "a", kind: .batch, image: .rootFolder(path: "/i"))
        job.notify = .init(url: "https://example.org/token")
        job.extraKeys["hidden"] = ExtraKey("hunter2", version: 11, isPrivate: true)
        job.extraKeys["shown"] = ExtraKey("plain", version: 10, isPrivate: false)
        #expect(job.sensitiveFields == ["token", "hunter2"] && job.requiredVersion == 11)
        var copy = job
        copy.sensitiveFields = ["", ""]
        #expect(copy.extraKeys.mapValues(\.text) == ["hidden": "", "shown": "plain"])
        copy.sensitiveFields = job.sensitiveFields
        #expect(copy == job)
    }

    @Test func stdinIsAPathInTheContainer() throws {
        let plain: Sketch = ["name": "a", "image": "/i"]
        let job = try #require(parse(plain.with("stdin", ["from": "data.csv"])))
        let path = try #require(job.extraKeys["stdin"]?.text)
        #expect(job.files.inputs == [InputFile(.upload(path: "/data.csv"), target: path)] && job.requiredVersion == 10)
        let long = Sketch.scalar(String(repeating: "a", count: InputFile.textLimit + 1), isQuoted: true)
        let refused: [Sketch] = [
            "data.csv", "/a/../b", ["text": long], ["text": "a", "from": "b"], ["from": "s3://bucket/a"], .mapping([]),
        ]
        for value in refused { #expect(parse(plain.with("stdin", value)) == nil) }
        #expect(parse(plain.with("stdin", "/in").with("attended", true)) == nil)
        let files = Sketch.list(
            (0..<JobFiles.fileLimit).map { ["folder": true, "to": .scalar("/\($0)", isQuoted: true)] }
        )
        #expect(parse(plain.with("files", files)) != nil)
        #expect(parse(plain.with("files", files).with("stdin", ["text": "a"])) == nil, "it could not be read back")
    }

    @Test func aBatchScriptIsAnInputFileAndExcludesTheKeysOfContainers() throws {
        let plain: Sketch = ["name": "a", "batchScript": "job.sh", "files": [["text": "1", "to": "in/a"]]]
        let job = try #require(parse(plain))
        #expect(job.isMirrored && job.requiredVersion == 10 && job.pathsOnNode.isEmpty)
        #expect(job.files.inputs.map(\.target) == ["/in/a", JobSpecification.batchScriptPath])
        let refused: [Sketch] = [
            plain.with("image", "/i"), plain.with("resources", ["cpus": 2]), plain.with("command", ["a"]),
            plain.with("batchScript", "echo a\necho b"), plain.with("files", [["text": "1", "to": "../a"]]),
        ]
        for document in refused { #expect(parse(document) == nil) }
    }

    @Test func nodesExcludeWhatMembersCannotHave() {
        let plain: Sketch = ["name": "a", "image": "/i", "nodes": 2]
        #expect(parse(plain)?.network != nil)
        let refused: [(String, Sketch)] = [
            ("nodes", 0), ("nodes", ["ranks": 2]), ("hostname", "a"), ("attended", true), ("onPartition", "continue"),
            ("network", ["address": "10.0.0.7"]), ("devices", ["/dev/null"]),
            ("objective", ["cpuTime": "1s", "deadline": "1h"]), ("objective", ["runTime": "2h", "deadline": "1h"]),
        ]
        for (key, value) in refused { #expect(parse(plain.with(key, value)) == nil, "\(key)") }
    }

    @Test func datasetsExcludeWhatCannotWork() {
        let plain: Sketch = [
            "name": "a", "image": "/i", "datasets": [["name": "a", "to": "/d"]], "output": ["dataset": "b"],
        ]
        #expect(parse(plain)?.outputDataset?.rawValue == "b")
        let refused: [(String, Sketch)] = [
            ("datasets", [["name": "a@0", "to": "/d"]]), ("datasets", [["name": "../a", "to": "/d"]]),
            ("datasets", [["name": "a", "to": "/d"], ["name": "b", "to": "/d/b"]]),
            ("files", [["text": "1", "to": "/d/a"]]), ("array", 2), ("output", ["dataset": "b@1"]),
            ("output", ["dataset": "b", "to": "/o"]),
        ]
        for (key, value) in refused { #expect(parse(plain.with(key, value)) == nil, "\(key)") }
    }

    @Test func aShareIsASizeOfOneGPUOnOneNode() {
        let plain: Sketch = ["name": "a", "image": "/i", "resources": ["gpus": ["memory": "1GiB", "shared": true]]]
        #expect(parse(plain)?.resources.gpuShare == .gibibytes(1))
        let refused: [(String, Sketch)] = [
            ("resources", ["gpus": ["shared": true]]),
            ("resources", ["gpus": ["count": 2, "memory": "1GiB", "shared": true]]),
            ("nodes", 2), ("objective", ["runTime": "1m", "cpuTime": "1s", "deadline": "1h"]),
        ]
        for (key, value) in refused { #expect(parse(plain.with(key, value)) == nil, "\(key)") }
    }

    @Test func progressExcludesWhatCannotBeRead() {
        let plain: Sketch = ["name": "a", "image": "/i", "progress": ["pattern": "tqdm"]]
        #expect(parse(plain)?.reportsProgress == true)
        let refused: [Sketch] = [
            .mapping([]), ["total": 5], ["pattern": "no group"], ["pattern": "tqdm", "total": 5], ["file": "/a/../b"],
            ["file": "/a", "total": 0],
        ]
        for value in refused { #expect(parse(plain.with("progress", value)) == nil) }
        #expect(parse(plain.with("objective", ["iterations": 3, "iterationTime": "10s", "deadline": "1h"])) == nil)
        #expect(parse(["service": "a", "image": "/i", "progress": ["pattern": "tqdm"]]) == nil)
    }

    @Test func anyJobMayDeclareItsRunTime() throws {
        let objective: Sketch = ["runTime": "1m", "deadline": "1h"]
        let job = try #require(parse(["name": "a", "image": "/i", "resources": ["cpus": 2], "objective": objective]))
        #expect(job.declaredRunTime == .seconds(60))
        #expect(job.objective == .cpuTime(amount: .seconds(120), frame: .seconds(3600)))
        #expect(job.resources.gpuRequest == nil)
    }

    @Test func anOrderDropsNoKey() {
        let names = JobKey.topLevelNames(startingWith: "weight name")
        #expect(names.starts(with: ["weight", "name", "kind"]))
        #expect(Set(names) == Set(JobKey.all.map { String($0.path.prefix { !".[".contains($0) }) }))
    }

    @Test func everyKeySaysWhatItDoes() {
        #expect(Set(JobKey.all.map(\.path)).count == JobKey.all.count)
        for key in JobKey.all {
            #expect(!key.value.isEmpty && !key.helpText.isEmpty && !key.helpText.hasSuffix("."), "\(key.path)")
        }
    }

    @Test func wordsOfOtherSystemsLeadToKeys() {
        for (word, key) in JobKey.synonyms {
            #expect(JobKey.all.contains { $0.path == key || $0.path.hasPrefix("\(key).") }, "\(word): \(key)")
        }
    }

    private func parse(_ document: Sketch) -> JobSpecification? {
        try? JobSpecificationParser.parse(document.node, folder: "/", now: .epoch)
    }

    private func documents(with key: JobKey) -> [Sketch] {
        Self.documents.filter { paths($0, below: "").contains(key.path) }
    }

    /// The dotted paths of all keys, with `[]` for the entries of lists.
    private func paths(_ sketch: Sketch, below path: String) -> Set<String> {
        switch sketch {
        case .scalar: return [path]
        case .list(let elements): return elements.reduce([path]) { $0.union(paths($1, below: "\(path)[]")) }
        case .mapping(let pairs):
            return pairs.reduce([path]) { $0.union(paths($1.1, below: path.isEmpty ? $1.0 : "\(path).\($1.0)")) }
        }
    }
}

extension Sketch {
    /// The same with only the keys whose dotted paths are kept.
    fileprivate func filter(below path: String = "", _ isKept: (String) -> Bool) -> Sketch {
        switch self {
        case .scalar: return self
        case .list(let elements): return .list(elements.map { $0.filter(below: "\(path)[]", isKept) })
        case .mapping(let pairs):
            return .mapping(
                pairs.compactMap { key, value in
                    let path = path.isEmpty ? key : "\(path).\(key)"
                    return isKept(path) ? (key, value.filter(below: path, isKept)) : nil
                }
            )
        }
    }
}
