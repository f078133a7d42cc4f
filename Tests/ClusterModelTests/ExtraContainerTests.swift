import JobFile
import JobModel
import Testing

struct ExtraContainerTests {
    private static func container(_ name: Sketch) -> Sketch {
        [
            "name": name, "image": "alpine:3.20", "command": ["work"], "arguments": ["--fast"],
            "env": ["TOKEN": "hunter2"], "workingDirectory": "/work", "user": "1000",
            "mounts": [["source": "/logs", "target": "/logs"]], "volumes": [["name": "cache", "to": "/data"]],
            "sharedFolders": [["name": "pages", "to": "/pages"]], "files": [["text": "own", "to": "/config"]],
            "secrets": [["name": "own", "env": "WORD"]],
        ]
    }

    static let whole: Sketch = [
        "name": "a", "image": "/i", "env": ["MAIN": "1"], "files": [["text": "main", "to": "/config"]],
        "secrets": ["main"], "sharedFolders": [["name": "pages", "to": "/www", "readOnly": true]],
        "init": [container("first")],
        "sidecars": [container("second"), ["name": "third", "command": ["proxy"], "beforeInit": true]],
    ]

    static let withInstanceVolumes: Sketch = [
        "service": "db", "image": "/i", "instances": 3,
        "volumes": [["name": "data", "to": "/data", "perInstance": true, "size": "2GiB", "storage": "fast"]],
    ]

    private func parse(_ document: Sketch) throws -> JobSpecification {
        try JobSpecificationParser.parse(document.node, folder: "/", now: .epoch)
    }

    @Test func `Each container gets only its own entries, and the job's lists have them all`() throws {
        let job = try parse(Self.whole)
        #expect(job.extraContainers.inStartOrder.map(\.name) == ["third", "first", "second"])
        #expect(job.files.secretNames == ["main", "own"])
        #expect(job.pathsOnNode == ["/i", "/logs", "/logs"])
        #expect(job.checkpoint.recovery == .restart)

        let main = job.mainContainerOnly
        #expect(main.files.secretNames == ["main"])
        #expect(main.files.inputs.map(\.source) == [.text("main")])
        #expect(main.mounts.isEmpty)
        #expect(main.volumes.isEmpty)

        let first = job.only(job.extraContainers[0])
        #expect(first.files.secretNames == ["own"])
        #expect(first.environment.map(\.name) == ["TOKEN"])
        #expect(first.sharedFolders.map(\.target) == ["/pages"])
        #expect(job.only(job.extraContainers[2]).image == job.image)
    }

    @Test func `The variables of every container can be taken out and put back`() throws {
        let job = try parse(Self.whole)
        var copy = job
        copy.sensitiveFields = job.sensitiveFields.map { _ in "" }
        #expect(!copy.document.jsonText.contains("hunter2"))
        copy.sensitiveFields = job.sensitiveFields
        #expect(copy == job)
    }

    @Test func `An uploaded main image does not hide the path of another image`() throws {
        var job = try parse(["name": "a", "image": "/i.tar", "init": [["name": "b", "image": "/private/j.tar"]]])
        job.files.imageDigest = String(repeating: "a", count: 64)
        #expect(job.pathsOnNode == ["/private/j.tar"])
    }

    @Test func `Mistakes are told with their place`() {
        let plain: Sketch = ["name": "a", "image": "/i", "sidecars": [["name": "b", "image": "alpine"]]]
        let cases: [(document: Sketch, words: String)] = [
            (plain.with("init", [["name": "b", "image": "alpine"]]), "has a container 'b' already"),
            (plain.with("init", [["name": "main", "image": "alpine"]]), "has a container 'main' already"),
            (plain.with("init", [["name": "../c", "image": "alpine"]]), "init[0].name"),
            (plain.with("init", [["image": "alpine"]]), "has no name"),
            (plain.with("init", [["name": "c", "image": "alpine", "resources": ["cpus": 1]]]), "at the top level"),
            (plain.with("init", [["name": "c"]]), "add `command` or `image`"),
            (plain.with("init", [["name": "c", "image": "dataset://d"]]), "only the job's own image"),
            (
                plain.with("init", [["name": "c", "command": ["a"], "workingDirectory": "w"]]),
                "init[0].workingDirectory"
            ),
            (plain.with("nodes", 2), "`nodes`"), (plain.with("attended", true), "`attended`"),
            (plain.with("image", ["rootfs": "/"]), "rootfs"),
            (plain.with("checkpoint", ["interval": "1m"]), "has no checkpoints"),
            (plain.with("checkpoint", ["recovery": "restore"]), "has no checkpoints"),
            (
                ["name": "a", "image": "/i", "sharedFolders": [["name": "b", "to": "/b"]]], "needs `init` or `sidecars`"
            ),
            (plain.with("volumes", [["name": "v", "to": "/v", "perInstance": true]]), "only a service"),
            (plain.with("volumes", [["name": "v", "to": "/v", "size": "1GiB"]]), "needs `volumes.perInstance: true`"),
            (Self.withInstanceVolumes.with("update", ["canaries": 1]), "`update.canaries`"),
            (Self.withInstanceVolumes.with("instances", "everyNode"), "everyNode"),
        ]
        for (document, words) in cases {
            let error = #expect(throws: DocumentProblems.self) { try parse(document) }
            #expect(error?.description.contains(words) == true, "\(words)")
        }
    }
}
