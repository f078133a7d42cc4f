import JobFile
import JobModel
import Testing

/// A document as a Swift literal; every part stands in line 1 + its depth-first number, so that places can be told
/// apart.
indirect enum Sketch: Sendable, ExpressibleByStringLiteral, ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral,
    ExpressibleByIntegerLiteral, ExpressibleByFloatLiteral, ExpressibleByBooleanLiteral
{
    case scalar(String, isQuoted: Bool)
    case list([Sketch])
    case mapping([(String, Sketch)])

    init(stringLiteral text: String) { self = .scalar(text, isQuoted: false) }
    init(arrayLiteral elements: Sketch...) { self = .list(elements) }
    init(dictionaryLiteral pairs: (String, Sketch)...) { self = .mapping(pairs) }
    init(integerLiteral value: Int) { self = .scalar("\(value)", isQuoted: false) }
    init(floatLiteral value: Double) { self = .scalar("\(value)", isQuoted: false) }
    init(booleanLiteral value: Bool) { self = .scalar("\(value)", isQuoted: false) }

    var node: DocumentNode {
        var line = 0
        return node(&line)
    }

    private func node(_ line: inout Int) -> DocumentNode {
        line += 1
        let place = SourcePosition(line: line, column: 1)
        switch self {
        case .scalar(let text, let isQuoted):
            return DocumentNode(content: .scalar(text: text, isQuoted: isQuoted), position: place)
        case .list(let elements):
            return DocumentNode(content: .sequence(elements.map { $0.node(&line) }), position: place)
        case .mapping(let pairs):
            let pairs = pairs.map { key, value in
                (
                    key: DocumentKey(text: key, position: SourcePosition(line: line + 1, column: 1)),
                    value: value.node(&line)
                )
            }
            return DocumentNode(content: .mapping(pairs), position: place)
        }
    }

    /// This mapping with a key added or replaced.
    func with(_ key: String, _ value: Sketch) -> Sketch {
        guard case .mapping(let pairs) = self else { return self }
        return .mapping(pairs.filter { $0.0 != key } + [(key, value)])
    }
}

private let minimal: Sketch = ["name": "job", "image": "./image"]
private let now = Timestamp(rawValue: 1_769_860_800_000_000_000)  // 2026-01-31T12:00:00Z

private func parse(_ sketch: Sketch, folder: String = "/home/me") throws -> JobSpecification {
    try JobSpecificationParser.parse(sketch.node, folder: folder, now: now)
}

private func problems(_ sketch: Sketch, folder: String = "/home/me") -> [DocumentProblem] {
    do throws(DocumentProblems) {
        _ = try JobSpecificationParser.parse(sketch.node, folder: folder, now: now)
        return []
    } catch {
        return error.problems
    }
}

/// Expects one problem at a path whose message contains a text.
private func expectProblem(
    _ sketch: Sketch,
    at path: String,
    _ text: String,
    folder: String = "/home/me",
    location: SourceLocation = #_sourceLocation
) {
    let found = problems(sketch, folder: folder)
    #expect(found.count == 1, "\(found)", sourceLocation: location)
    #expect(found.first?.path == path, sourceLocation: location)
    #expect(found.first?.message.contains(text) == true, "\(found)", sourceLocation: location)
}

struct JobSpecificationParserTests {
    @Test func nameAndImageAreEnough() throws {
        let specification = try parse(minimal)
        #expect(
            specification
                == JobSpecification(
                    name: "job",
                    kind: .batch,
                    image: .ociFolder(path: "/home/me/image", reference: nil)
                )
        )
    }

    @Test func everyKeyIsRead() throws {
        let specification = try parse([
            "name": "linpack", "kind": "iterative", "image": ["ociLayout": "images/linpack", "reference": "v2"],
            "command": ["linpack", "--size", 4000], "arguments": ["--runs", 3], "env": ["B": "2", "A": true],
            "workingDirectory": "/work/./dir/",
            "user": "1000:1000", "mounts": [["source": "../data", "target": "/data", "readOnly": true]],
            "resources": ["cpus": 2, "cpuLimit": "1500m", "memory": "512MiB", "gpus": 1, "processes": 64],
            "objective": ["iterations": 10, "iterationTime": "90s", "startOverhead": "PT2S", "deadline": "45m"],
            "policy": "paper", "maxOverprogress": 0.1, "weight": 3,
            "retries": ["limit": 3, "backoff": "2s", "maximumBackoff": "1m"],
            "checkpoint": [
                "interval": "30s", "generations": 3, "recovery": "restart", "tcpEstablished": true, "replicas": 2,
                "otherSite": true, "spaceLimit": "4GiB",
            ],
            "labels": ["z": "1", "project": "climate"],
        ])
        var expected = JobSpecification(
            name: "linpack",
            kind: .iterative,
            image: .ociFolder(path: "/home/me/images/linpack", reference: "v2")
        )
        expected.command = ["linpack", "--size", "4000"]
        expected.arguments = ["--runs", "3"]
        expected.environment = [.init(name: "A", value: "true"), .init(name: "B", value: "2")]
        expected.workingDirectory = "/work/dir"
        expected.user = "1000:1000"
        expected.mounts = [.init(source: "/home/data", target: "/data", isReadOnly: true)]
        expected.resources.cpus = 2
        expected.resources.cpuLimit = 1.5
        expected.resources.memory = .mebibytes(512)
        expected.resources.gpus = 1
        expected.resources.processLimit = 64
        expected.objective = .iterations(
            count: 10,
            expected: .seconds(90),
            startOverhead: .seconds(2),
            deadline: .seconds(2700)
        )
        expected.policy = .paper
        expected.maxOverprogress = 0.1
        expected.weight = 3
        expected.retries.limit = 3
        expected.retries.backoff = .seconds(2)
        expected.retries.maximumBackoff = .seconds(60)
        expected.checkpoint.interval = .seconds(30)
        expected.checkpoint.generations = 3
        expected.checkpoint.recovery = .restart
        expected.checkpoint.tcpEstablished = true
        expected.checkpoint.replicas = 2
        expected.checkpoint.otherSite = true
        expected.checkpoint.spaceLimit = .gibibytes(4)
        expected.labels = [.init(key: "project", value: "climate"), .init(key: "z", value: "1")]
        #expect(specification == expected)
        #expect(try JobSpecificationParser.parse(specification.document, folder: "/", now: now) == specification)
    }

    @Test func allProblemsAreReportedAtOnce() {
        let found = problems([
            "nmae": "x", "image": "Alpine:3.20", "command": "echo hi", "workingDirectory": "work",
            "resources": ["cpus": 0, "memmory": "1GiB"], "policy": "deadlin", "retries": ["limit": -1],
            "checkpoint": ["generations": 0],
        ])
        #expect(
            found.map(\.path) == [
                "nmae", "name", "image", "command", "workingDirectory", "resources.memmory", "resources.cpus", "policy",
                "retries.limit", "checkpoint.generations",
            ]
        )
        #expect(found[0].message == "unknown key 'nmae'; did you mean 'name'?")
        #expect(found[2].message.contains("write alpine:3.20 for a registry or ./Alpine:3.20"))
        #expect(found[3].message.contains("[sh, -c, \"echo hi\"]"))
        #expect(found[4].message.contains("write /work"))
        #expect(found[6].message == "0 is not between 0.01 and 4096")
        #expect(found[7].message.contains("did you mean 'deadline'?"))
        #expect(found[9].message == "0 is not between 1 and 16")
    }

    @Test func problemsNameTheirPlace() {
        let found = problems(["name": "job", "image": "./i", "resources": ["cpus": "many"]])
        #expect(found.map(\.position) == [SourcePosition(line: 5, column: 1)])
        #expect(found[0].description.hasPrefix("line 5, column 1: resources.cpus: 'many' is not a number of vCPUs"))
    }

    @Test func aMisplacedKeyGetsItsCorrectPath() {
        expectProblem(minimal.with("memory", "1GiB"), at: "memory", "write resources: {memory: 1GiB}")
        expectProblem(
            minimal.with("resources", ["cpus": 1]).with("memory", "1GiB"),
            at: "memory",
            "'memory' belongs under 'resources'; move it there"
        )
        // Both remedies together would write the section twice.
        let both = problems(minimal.with("cpus", 1).with("memory", "1GiB")).map(\.message)
        #expect(both == ["cpus", "memory"].map { "'\($0)' belongs under 'resources'; move it there" })
        expectProblem(
            minimal.with("resources", ["name": "x"]),
            at: "resources.name",
            "'name' belongs at the top level, not under 'resources'; move it there"
        )
        expectProblem(
            minimal.with("checkpoint", ["deadline": "1h"]),
            at: "checkpoint.deadline",
            "belongs under 'objective'"
        )
        expectProblem(minimal.with("readOnly", true), at: "readOnly", "belongs to an entry of 'mounts'; move it there")
    }

    @Test func wordsOfOtherSystemsAreUnderstood() {
        expectProblem(minimal.with("volumes", ["x"]), at: "volumes[0]", "belongs in `mounts`")
        expectProblem(minimal.with("ram", "1GiB"), at: "ram", "did you mean 'resources.memory'?")
        expectProblem(minimal.with("memroy", "1GiB"), at: "memroy", "did you mean 'resources.memory'?")
        expectProblem(minimal.with("xyzzy", 1), at: "xyzzy", "known keys here: name, kind, image")
    }

    @Test func aDocumentMustBeAMapping() {
        expectProblem("text", at: "", "expected a mapping")
        expectProblem([], at: "", "expected a mapping")
    }
}

struct JobNameTests {
    @Test(arguments: ["a", "job-7", "0", "a23456789012345678901234567890123456789012345678901234567890123"])
    func labelsAreNames(name: Sketch) throws {
        #expect(try parse(minimal.with("name", name)).name.count > 0)
    }

    @Test func othersAreRefusedWithAnExample() {
        expectProblem(minimal.with("name", "My Job_2!"), at: "name", "for example my-job-2")
        expectProblem(minimal.with("name", "-"), at: "name", "1 to 63 of a-z")
        expectProblem(minimal.with("name", ["a"]), at: "name", "found a list")
        expectProblem(["image": "./image"], at: "name", "add name: my-job")
    }
}

struct JobImageTests {
    @Test func shorthands() throws {
        func image(_ text: Sketch) throws -> JobSpecification.ImageSource {
            try parse(minimal.with("image", text)).image
        }
        #expect(try image("docker://alpine:3.20") == .registry(reference: "docker://alpine:3.20"))
        #expect(try image("docker://quay.io/a/b.sif") == .registry(reference: "docker://quay.io/a/b.sif"))
        #expect(try image("/srv/a/../b") == .ociFolder(path: "/srv/b", reference: nil))
        #expect(try image("./a.tar") == .ociArchive(path: "/home/me/a.tar", reference: nil))
        let saved = JobSpecification.ImageSource.ociArchive(path: "/home/me/a.tar", reference: "me/app:1.0")
        #expect(try image("./a.tar:me/app:1.0") == saved, "as `docker save` names it")
        #expect(try image("../x/lay:v1") == .ociFolder(path: "/home/x/lay", reference: "v1"))
        #expect(try image("./a.b:latest") == .ociFolder(path: "/home/me/a.b", reference: "latest"))
        #expect(try image("/srv/with:colon/lay") == .ociFolder(path: "/srv/with:colon/lay", reference: nil))
    }

    @Test func mappings() throws {
        func image(_ sketch: Sketch) throws -> JobSpecification.ImageSource {
            try parse(minimal.with("image", sketch)).image
        }
        #expect(
            try image(["ociArchive": "i.tar", "reference": "a"]) == .ociArchive(path: "/home/me/i.tar", reference: "a")
        )
        #expect(try image(["rootfs": "/srv/root"]) == .rootFolder(path: "/srv/root"))
        #expect(try image(["rootfs": "/srv/tool.sif"]) == .rootFolder(path: "/srv/tool.sif"))
        #expect(try image(["rootfsArchive": "root.tar.gz"]) == .rootArchive(path: "/home/me/root.tar.gz"))
        #expect(try image(["registry": "quay.io/a/b:1"]) == .registry(reference: "docker://quay.io/a/b:1"))
    }

    @Test func wrongOnesAreRefused() {
        expectProblem(["name": "job"], at: "image", "the job has no image")
        expectProblem(minimal.with("image", ["rootfs": "/a", "registry": "b"]), at: "image", "exactly one of")
        expectProblem(minimal.with("image", [:]), at: "image", "none is there")
        expectProblem(minimal.with("image", ["rootfs": "/a", "reference": "b"]), at: "image.reference", "remove it")
        expectProblem(minimal.with("image", ["rootFs": "/a"]).with("x", 1), at: "x", "unknown key", count: 3)
        expectProblem(minimal.with("image", "~/image"), at: "image", "does not know your home folder")
        expectProblem(minimal.with("image", ["rootfs": "~/i"]), at: "image.rootfs", "does not know your home folder")
        expectProblem(minimal, at: "image", "folder is unknown", folder: "")
    }

    @Test func `A SIF image is a file however its path is written`() throws {
        for image: Sketch in ["./tool.sif", "tool.sif", ["rootfsArchive": "tool.sif"]] {
            let job = try parse(minimal.with("image", image))
            #expect(job.image == .rootArchive(path: "/home/me/tool.sif"))
        }
        #expect(try parse(minimal.with("image", ["rootfs": "/srv/tool.sif"])).image.isSIF == false)
    }

    private func expectProblem(
        _ sketch: Sketch,
        at path: String,
        _ text: String,
        count: Int,
        folder: String = "/home/me"
    ) {
        let found = problems(sketch, folder: folder)
        #expect(found.count == count && found.contains { $0.path == path && $0.message.contains(text) }, "\(found)")
    }

    private func expectProblem(_ sketch: Sketch, at path: String, _ text: String, folder: String = "/home/me") {
        expectProblem(sketch, at: path, text, count: 1, folder: folder)
    }
}

struct JobContentTests {
    @Test func commandsAreLists() {
        expectProblem(minimal.with("command", ["sh", ["x"]]), at: "command[1]", "found a list")
        expectProblem(minimal.with("command", ["", "x"]), at: "command", "name is empty")
        expectProblem(minimal.with("command", ["a\0b"]), at: "command[0]", "zero byte")
        expectProblem(minimal.with("arguments", "--size 4"), at: "arguments", "a list such as [--size, 4000]")
    }

    @Test func environmentNamesAreUsable() {
        expectProblem(minimal.with("env", ["A=B": "x"]), at: "env.A=B", "or contain =")
        expectProblem(minimal.with("env", ["A": "1", "A": "2"]), at: "env.A", "occurs twice")
        expectProblem(minimal.with("env", ["A=1"]), at: "env", "write it like env: {THREADS: 4}")
        expectProblem(minimal.with("env", ["A": ["x"]]), at: "env.A", "found a list")
    }

    @Test(arguments: ["root", "1000", "1000:100", "www-data:www-data"])
    func usersAreAccepted(user: Sketch) throws { #expect(try parse(minimal.with("user", user)).user != nil) }

    @Test(arguments: ["", "a b", "1:2:3", ":5", "99999999999"])
    func otherUsersAreRefused(user: String) {
        #expect(problems(minimal.with("user", .scalar(user, isQuoted: true))).map(\.path) == ["user"])
    }

    @Test func mountsAreChecked() throws {
        func mount(_ sketch: Sketch) -> Sketch { minimal.with("mounts", [sketch]) }
        expectProblem(mount(["source": "/a", "target": "data"]), at: "mounts[0].target", "write /data")
        expectProblem(mount(["source": "/a", "target": "/x/../y"]), at: "mounts[0].target", "..")
        expectProblem(mount(["source": "/a", "target": "/"]), at: "mounts[0].target", "whole container")
        expectProblem(mount(["source": "/a"]), at: "mounts[0].target", "has no target")
        expectProblem(
            mount(["source": "/a", "target": "/b", "readonly": true]),
            at: "mounts[0].readonly",
            "'readOnly'"
        )
        expectProblem(
            mount(["source": "/a", "target": "/b", "readOnly": "yes"]),
            at: "mounts[0].readOnly",
            "true or false"
        )
        #expect(try parse(mount(["source": "/a", "target": "/b", "readOnly": "TRUE"])).mounts[0].isReadOnly)
        let twice: Sketch = [["source": "/a", "target": "/d"], ["source": "/b", "target": "/d/"]]
        expectProblem(minimal.with("mounts", twice), at: "mounts[1].target", "mounted twice")
    }

    @Test func resourcesAreChecked() {
        func resources(_ sketch: Sketch) -> Sketch { minimal.with("resources", sketch) }
        expectProblem(resources(["memory": 512]), at: "resources.memory", "write 512MiB or 512GiB")
        expectProblem(resources(["memory": "512MB!"]), at: "resources.memory", "not a unit of memory")
        expectProblem(resources(["memory": "1KiB"]), at: "resources.memory", "not between 1MiB and")
        expectProblem(resources(["gpus": 0.5]), at: "resources.gpus", "whole number")
        expectProblem(resources(["cpus": "5000"]), at: "resources.cpus", "5000 is not between 0.01 and 4096")
        expectProblem(resources(["cores": 4]), at: "resources.cores", "did you mean 'cpus'?")
        expectProblem(resources(["colour": 4]), at: "resources.colour", "known keys here: cpus, requireCpus")
        expectProblem(resources(["processes": 0]), at: "resources.processes", "0 is not between")
    }

    @Test func numbersOutsideTheirRangeAreRefused() {
        expectProblem(minimal.with("weight", 0), at: "weight", "0 is not between 0.01 and 100")
        expectProblem(minimal.with("maxOverprogress", "20%"), at: "maxOverprogress", "20% is 0.2")
        expectProblem(
            minimal.with("retries", ["backoff": "5m", "maximumBackoff": "1m"]),
            at: "retries.maximumBackoff",
            "shorter"
        )
        let often = minimal.with("checkpoint", ["interval": "100ms"])
        expectProblem(often, at: "checkpoint.interval", "not between 1s and")
    }
}

struct JobObjectiveTests {
    private func objective(_ sketch: Sketch, cpus: Sketch = 2) -> Sketch {
        minimal.with("resources", ["cpus": cpus]).with("objective", sketch)
    }

    @Test func aDeadlineAloneIsEnough() throws {
        for file in [objective(["deadline": "6h"]), objective(["deadline": "6h"]).with("nodes", 2)] {
            let job = try parse(file)
            #expect(job.objective == .deadline(frame: .seconds(6 * 3600)))
            #expect(job.requiredVersion == 11)
            #expect(job.document.jsonText.contains(#""objective":{"deadline":"6h"}"#))
        }
        expectProblem(objective(["deadline": "6h", "iterationTime": "1s"]), at: "objective", "iterations")
    }

    @Test func cpuTimeWithADeadline() throws {
        #expect(
            try parse(objective(["cpuTime": 400, "frame": "8m"])).objective
                == .cpuTime(amount: .seconds(400), frame: .seconds(480))
        )
        #expect(
            try parse(objective(["cpuTime": 400, "deadline": "8m"])).objective
                == .cpuTime(amount: .seconds(400), frame: .seconds(480))
        )
    }

    @Test func iterationsMakeAJobIterative() throws {
        let specification = try parse(objective(["iterations": 3, "iterationTime": "10s", "deadline": "1m"]))
        #expect(specification.kind == .iterative)
        let expected = JobSpecification.Objective.iterations(
            count: 3,
            expected: .seconds(10),
            startOverhead: .zero,
            deadline: .seconds(60)
        )
        #expect(specification.objective == expected)
    }

    @Test func aMomentCountsFromTheSubmission() throws {
        let moment = try parse(objective(["cpuTime": 10, "deadline": "2026-01-31T12:01:00Z"]))
        #expect(moment.deadlineSpan == .seconds(60))
        let zone = try parse(objective(["cpuTime": 10, "deadline": "2026-01-31T13:02:00+01:00"]))
        #expect(zone.deadlineSpan == .seconds(120))
    }

    @Test func aDeadlineInThePastIsRefused() {
        expectProblem(
            objective(["cpuTime": 10, "deadline": "2026-01-31T11:00:00Z"]),
            at: "objective.deadline",
            "was 1 h ago"
        )
        // Only the user's program knows the user's time zone.
        expectProblem(
            objective(["cpuTime": 10, "deadline": "2026-01-31 18:00"]),
            at: "objective.deadline",
            "write 2026-01-31T18:00:00Z for UTC"
        )
        let faults = [
            "31.01.2026 18:00": "neither a time such as 2027-12-19 18:00 nor a duration",
            "1/31/2026": "neither a time such as 2027-12-19 18:00 nor a duration",
            "2026-02-03": "has no time of day; write 2026-02-03 18:00",
            "2026-02-30 18:00": "'2026-02-30' is not a date",
            "2026-01-31 18:00 CET": "a time zone like +01:00", "2200-01-01T10:00:00Z": "more than 10 years ahead",
        ]
        for (text, fault) in faults {
            expectProblem(
                objective(["cpuTime": 10, "deadline": .scalar(text, isQuoted: false)]),
                at: "objective.deadline",
                fault
            )
        }
    }

    @Test func anImpossibleObjectiveIsRefused() {
        expectProblem(
            objective(["cpuTime": "12h", "frame": "1h"], cpus: 4),
            at: "objective.cpuTime",
            "impossible: 12 h of CPU time within 1 h needs 12.00 vCPUs, and the job can use at most 4.00; raise resources.cpus"
        )
        let limited = minimal.with("resources", ["cpus": 4, "cpuLimit": 1]).with(
            "objective",
            ["cpuTime": 90, "frame": 60]
        )
        expectProblem(limited, at: "objective.cpuTime", "raise resources.cpuLimit")
        #expect(problems(objective(["cpuTime": 120, "frame": 60])) == [])
    }

    @Test func incompleteAndMixedObjectivesAreRefused() {
        expectProblem(objective([:]), at: "objective", "write cpuTime and deadline")
        expectProblem(objective(["cpuTime": 1]), at: "objective.deadline", "add deadline: 10s")
        expectProblem(objective(["cpuTime": "20h"]), at: "objective.deadline", "add deadline: 20h")
        expectProblem(
            objective(["cpuTime": 1, "frame": 9, "deadline": 9]),
            at: "objective.deadline",
            "'frame' is another name"
        )
        expectProblem(objective(["cpuTime": 1, "iterations": 9]), at: "objective", "two kinds of objective")
        expectProblem(
            objective(["cpuTime": 1, "frame": 9, "iterationTime": 1]),
            at: "objective.iterationTime",
            "remove it"
        )
        let found = problems(objective(["iterations": 0]))
        #expect(found.map(\.path) == ["objective.iterations", "objective.iterationTime", "objective.deadline"])
    }

    @Test func kindAndObjectiveMustAgree() {
        expectProblem(minimal.with("kind", "iterative"), at: "kind", "needs objective.iterations")
        expectProblem(
            objective(["iterations": 3, "iterationTime": "10s", "deadline": "1m"]).with("kind", "batch"),
            at: "kind",
            "is for kind: iterative"
        )
        expectProblem(minimal.with("kind", "bacth"), at: "kind", "did you mean 'batch'?")
    }
}

extension JobSpecification {
    fileprivate var deadlineSpan: Duration? { objective?.timeToDeadline }
}
