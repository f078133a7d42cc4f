import JobFile
import JobModel
import ForeignJobs
import Testing
import YAML

/// A parser for ``FuzzTests``, with its seeds and what must hold of an input that it accepts.
enum FuzzTarget: String, CaseIterable, Sendable {
    case jobFile, manifest, hcl, script, schedule, zone, multipart, idToken, sif, datasetManifest

    private static let now = Timestamp(seconds: noon)

    /// Inputs of the default run.
    var quickCount: Int { [.jobFile, .manifest, .hcl, .script].contains(self) ? 60 : 300 }

    var seeds: [[UInt8]] {
        let cases = ForeignJobTests.documents + ForeignJobFilesTests.withImage + ForeignJobFilesTests.onNode
        let foreign: [String] = cases.map(\.file) + ForeignScheduleTests.files + ForeignSecretsTests.files
        func bytes(_ texts: [String]) -> [[UInt8]] { texts.map { Array($0.utf8) } }
        return switch self {
        case .jobFile: bytes(Self.jobFiles)
        case .manifest: bytes(foreign.filter { !$0.hasPrefix("job ") })
        case .hcl: bytes(foreign.filter { $0.hasPrefix("job ") })
        case .script: bytes(ForeignJobTests.scripts.map(\.file))
        case .schedule: bytes(Self.schedules)
        case .zone: Self.footers.map(Self.zoneFile)
        case .multipart: FuzzedMultipart.seeds
        case .idToken: FuzzedIDToken.seeds
        case .sif: FuzzedSIF.seeds
        case .datasetManifest: FuzzedDatasetManifest.seeds
        }
    }

    /// Whether the input, which is also in the file at `path`, is accepted.
    func read(_ bytes: [UInt8], at path: String) throws -> Bool {
        switch self {
        case .multipart: return try FuzzedMultipart.read(bytes)
        case .idToken: return try FuzzedIDToken.read(bytes)
        case .sif: return try FuzzedSIF.read(bytes, at: path)
        case .datasetManifest: return try FuzzedDatasetManifest.read(bytes)
        case .jobFile:
            guard let document = try? YAMLDocument.read(bytes) else { return false }
            if (try? Workflow(document, folder: "/", now: Self.now)) != nil { return true }
            guard let job = try? JobSpecificationParser.parse(document, folder: "/", now: Self.now) else {
                return false
            }
            // `job edit` and `checkpoint export` write a job down and read it again.
            _ = try Self.job(job.document.jsonText)
        case .manifest, .hcl, .script:
            var submitter = Submitter()
            submitter.defaultImage = .named("alpine")
            (submitter.folder, submitter.fileFolder, submitter.bytes) = ("/work", "/work", bytes)
            submitter.environment = { "/" + $0 }
            guard let text = ForeignJob.text(ofScript: bytes) ?? (try? TextDecoder.read(bytes)) else { return false }
            if let stack = (try? ForeignJob.services(text: text, by: submitter, reader: Self.yaml))?.stackText,
                stack.utf8.count <= YAMLDocument.byteLimit
            {
                _ = try Self.yaml(stack)
            }
            guard let job = try? ForeignJob(text: text, by: submitter, reader: Self.yaml) else { return false }
            // What was converted is submitted as this text.
            let converted = job.text(named: job.name)
            if converted.utf8.count <= YAMLDocument.byteLimit { _ = try Self.job(converted) }
        case .schedule:
            guard let recurrence = try? Recurrence(text: String(decoding: bytes, as: UTF8.self)) else { return false }
            for zone in [nil, ZoneRules(file: Self.zoneFile(Self.footers[0]))] {
                try Self.advance(recurrence, in: zone)
            }
        case .zone:
            guard let zone = ZoneRules(file: bytes) else { return false }
            for text in ["30 2 * 3,10 0", "R/2027-01-31T02:30/P1M"] {
                try Self.advance(Recurrence(text: text), in: zone)
            }
        }
        return true
    }

    private static func yaml(_ text: String) throws(DocumentProblems) -> DocumentNode {
        try YAMLDocument.read(Array(text.utf8))
    }

    private static func job(_ text: String) throws -> JobSpecification {
        try JobSpecificationParser.parse(yaml(text), folder: "/", now: now)
    }

    /// A run that is not later than the one before would be started again and again.
    private static func advance(_ recurrence: Recurrence, in zone: ZoneRules?) throws {
        var moment = now
        for _ in 0..<3 {
            guard let next = recurrence.next(after: moment, submitted: now, in: zone) else { return }
            try #require(next > moment)
            moment = next
        }
    }

    // MARK: Seeds

    private static let jobFiles = [
        """
        name: a
        image: &i registry.example:5000/b/c:1.2
        command: [sh, -c, "echo ${A}"]
        expandCommand: true
        env: {A: 1, B: "two\\nlines"}
        resources: {cpus: 1.5, cpuLimit: 200%, memory: 2GiB, disk: 10GB, gpus: {count: 2, memory: 8G}, processes: 9}
        objective: {cpuTime: 1h30m, frame: 2d}
        labels: {image: *i}
        """,
        """
        name: b
        image: {rootfs: ./root}
        objective: {iterations: 10, iterationTime: 1.5s, startOverhead: 20ms, deadline: 2027-12-19 18:00 +01:00}
        checkpoint: {interval: 10m, generations: 2, replicas: 1, spaceLimit: 1TiB}
        retries: {limit: 3, backoff: 5s, maximumBackoff: 1h, finalExitCodes: [2]}
        network: {address: 10.42.0.7/16}
        """,
        """
        name: c
        image: ./c.tar:1
        array: {indices: "3,7,10-50:10", atOnce: 2}
        schedule: {when: "*/5 2 * * mon-fri", zone: Europe/Berlin, missedAfter: PT5M}
        after: [a, {job: "b[17]", on: failure}]
        longestRun: {time: 1:30:00, signal: USR1, grace: 30s}
        notify: {url: "https://a.example:8/b?c=1", mail: a@b.example}
        """,
        """
        {"name": "d", "image": "alpine", "user": "1000:100", "array": "1-99:2%20", "priority": -5, "weight": 0.5,
         "files": [{"from": "https://a.example/b?c=1", "to": "/b", "unpack": true}, {"text": "\\ud83d\\udc26", "to": "/c"}],
         "secrets": ["s", {"name": "t", "env": "T"}], "output": {"to": "s3://b/k", "paths": ["/o/*.csv"], "login": "s"},
         "mounts": [{"source": "/a", "target": "/m"}], "ulimits": {"nofile": "1:2"}, "stop": {"signal": 2, "grace": "1m"}}
        """,
        """
        workflow: w
        jobs:
          - {name: a, image: alpine, array: 3}
          - {name: b, image: alpine, after: ["a[1]"], constraints: {site: [s1], labels: {k: v}}}
        """,
    ]

    private static let schedules = [
        "30 2 * * mon-fri", "*/15 0-6/2 1,15,31 jan-mar 5-sun", "0 0 29 2 */7", "@monthly",
        "R5/2027-01-31T02:30:00Z/P1M",
        "R//PT90S", "R/2027-03-28 02:30/P1Y2M3W4DT5H6M7S", "R/2027-01-01T00:00:00.5+01:00/2027-01-02T00:00:00Z",
    ]

    private static let footers = [
        "CET-1CEST,M3.5.0,M10.5.0/3", "<-03>3<-02>,M3.5.0/-2,M10.5.0/-1", "<+1030>-10:30<+11>-11,M10.1.0,M4.1.0",
        "UTC0",
    ]

    /// A TZif file of version 2 with two changes of the clocks, in 2026 and 2027.
    static func zoneFile(_ footer: String) -> [UInt8] {
        func number(_ value: Int, _ size: Int) -> [UInt8] {
            (0..<size).reversed().map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
        }
        func header(changes: Int, types: Int) -> [UInt8] {
            let counts: [UInt8] = [0, 0, 0, changes, types, 0].flatMap { number($0, 4) }
            return Array("TZif2".utf8) + [UInt8](repeating: 0, count: 15) + counts
        }
        let parts: [[UInt8]] = [
            header(changes: 0, types: 1), number(0, 6), header(changes: 2, types: 2), number(1_792_890_000, 8),
            number(1_806_195_600, 8), [0, 1], number(3600, 4), [0, 0], number(7200, 4), [1, 0],
            Array("\n\(footer)\n".utf8),
        ]
        return Array(parts.joined())
    }
}
