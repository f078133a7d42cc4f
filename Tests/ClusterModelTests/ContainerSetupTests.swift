import JobFile
import JobModel
import Testing

struct ContainerSetupTests {
    static let whole: Sketch = [
        "name": "a", "image": "/i", "hostname": "Db_1.lab", "resources": ["sharedMemory": "2GiB"],
        "capabilities": ["add": ["cap_ipc_lock", "CHOWN"], "drop": "all"], "stop": ["signal": "SIGINT", "grace": "1m"],
        "ulimits": ["stack": "1MiB:unlimited", "nofile": 512, "memlock": -1],
    ]

    private func parse(_ node: DocumentNode) throws -> JobSpecification {
        try JobSpecificationParser.parse(node, folder: "/", now: .epoch)
    }

    @Test func keysAreReadAndWrittenBack() throws {
        let job = try parse(Self.whole.node)
        let setup = job.container
        #expect(job.hostname == "Db_1.lab" && job.standalone.name == "a" && setup.sharedMemory == .gibibytes(2))
        #expect(setup.stopSignal == 2 && job.stopGrace == .seconds(60) && setup.capabilities == ["CHOWN", "IPC_LOCK"])
        #expect(setup.ulimits.map { [$0.soft, $0.hard] } == [[.max, .max], [512, 512], [1 << 20, .max]])
        #expect(setup.capability(refusedBy: []) == "IPC_LOCK")
        #expect(setup.capability(refusedBy: LinuxCapability.labels(allowing: ["BPF", "IPC_LOCK"])) == nil)
        #expect(try parse(job.document) == job)
        let empty: Sketch = ["name": "a", "image": "/i", "capabilities": ["add": .list([]), "drop": .list([])]]
        #expect(try parse(empty.node).requiredVersion == 1)
    }

    @Test func mistakesAreTold() {
        let cases: [(String, Sketch, String)] = [
            ("hostname", "a b", "cannot be a host name"), ("resources", ["sharedMemory": 64], "write 64MiB"),
            ("capabilities", ["add": "ALL"], "is not a Linux capability"),
            ("capabilities", ["drop": "NETRAW"], "'NET_RAW'?"),
            ("stop", ["signal": 65], "such as INT"), ("stop", ["grace": "2h"], "not between"),
            ("ulimits", ["nofiles": 1], "'nofile'?"), ("ulimits", ["nofile": "2:1"], "write \"1:2\""),
            ("ulimits", ["nofile": "1:2:3"], "SOFT:HARD"), ("ulimits", ["core": -2], "SOFT:HARD"),
        ]
        for (key, value, words) in cases {
            let error = #expect(throws: DocumentProblems.self) { try parse(Self.whole.with(key, value).node) }
            #expect(error?.description.contains(words) == true, "\(words)")
        }
    }
}
