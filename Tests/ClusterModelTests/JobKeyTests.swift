import JobFile
import JobModel
import Testing

/// The list of keys is the parser's own: each is read, and each that is read is there.
struct JobKeyTests {
    /// Between them these have every key.
    static let documents: [Sketch] = [
        [
            "name": "a", "kind": "iterative", "image": ["ociLayout": "/i", "reference": "v2"], "command": ["work"],
            "arguments": ["--fast"],
            "env": ["THREADS": "4"], "workingDirectory": "/work", "user": "1000",
            "mounts": [["source": "/data", "target": "/data", "readOnly": true]], "labels": ["project": "climate"],
            "resources": ["cpus": 2, "cpuLimit": 2, "memory": "1GiB", "gpus": 1, "processes": 64],
            "network": ["address": "automatic"],
            "objective": ["iterations": 3, "iterationTime": "10s", "startOverhead": "1s", "deadline": "1h"],
            "policy": "deadline", "maxOverprogress": 0.1, "weight": 2,
            "constraints": ["site": "north", "role": "worker", "node": "node1", "labels": ["disk": "ssd"]],
            "spread": "pack",
            "retries": ["limit": 1, "backoff": "2s", "maximumBackoff": "1m"],
            "checkpoint": [
                "interval": "1m", "generations": 2, "recovery": "restore", "tcpEstablished": true, "replicas": 2,
                "otherSite": true, "spaceLimit": "1GiB",
            ],
            "onPartition": "continue",
            "notify": ["url": "https://example.org/hook", "mail": "ada@example.org", "on": "failure"],
        ],
        ["name": "a", "image": ["ociArchive": "/i.tar"], "objective": ["cpuTime": "10s", "frame": "1m"]],
        ["name": "a", "image": ["rootfs": "/i"]], ["name": "a", "image": ["rootfsArchive": "/i.tar"]],
        ["name": "a", "image": ["registry": "alpine:3.20"]], SchedulingOptionsTests.whole, ContainerSetupTests.whole,
        JobFilesTests.whole,
        [
            "name": "a", "image": "/i", "array": ["indices": "1-9:2", "atOnce": 2], "retries": ["finalExitCodes": [2]],
            "schedule": ["when": "@daily", "zone": "UTC", "missed": "all", "missedAfter": "1h", "overlap": "wait"],
            "after": [["job": "b[1]", "on": "end"]], "ifNever": "wait",
        ],
        [
            "name": "a", "image": "/i", "expandCommand": true, "logFile": "/work/out",
            "resources": ["requireCpus": true], "stop": ["allProcesses": true, "atTimeLimit": true],
        ],
    ]

    @Test func everyKeyOfTheListIsRead() throws {
        for document in Self.documents {
            // A key that the parser reads and the list lacks ends the test here: see `DocumentMapping`.
            _ = try JobSpecificationParser.parse(document.node, folder: "/", now: .epoch)
        }
        let read = Self.documents.reduce(into: Set<String>()) { $0.formUnion(paths($1, below: "")) }
        #expect(Set(JobKey.all.map(\.path)).subtracting(read) == [], "a document of this test must have them")
    }

    @Test func everyKeySaysWhatItDoes() {
        #expect(Set(JobKey.all.map(\.path)).count == JobKey.all.count)
        for key in JobKey.all {
            #expect(!key.value.isEmpty && !key.effect.isEmpty && !key.effect.hasSuffix("."), "\(key.path)")
        }
    }

    @Test func wordsOfOtherSystemsLeadToKeys() {
        for (word, key) in JobKey.otherWords {
            #expect(JobKey.all.contains { $0.path == key || $0.path.hasPrefix("\(key).") }, "\(word): \(key)")
        }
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
