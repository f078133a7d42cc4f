import JobModel
import Foundation
import JobFile
import Testing
import YAML

/// The job keys and the profiles of remote GPUs.
struct RemoteGPUFileTests {
    private func job(_ keys: String) throws -> JobSpecification {
        let document = try YAMLDocument.read(Array("image: /i\n\(keys)\n".utf8))
        return try JobSpecificationParser.parse(document, folder: "/", now: .epoch)
    }

    private func profile(_ text: String) throws -> RemoteGPUProfile {
        try RemoteGPUProfile(YAMLDocument.read(Array(text.utf8)), name: "test", folder: "/")
    }

    @Test(arguments: [
        "name: a\nnodes: 2", "name: a\nhostNetwork: true", "name: a\nobjective: {runTime: 1m, deadline: 1h}",
        "service: a",
        "name: a\ncheckpoint: {interval: 1m}", "name: a\ncheckpoint: {recovery: restore}",
        "name: a\narray: {indices: 1-2, reuse: true}",
    ])
    func aRemoteGPURulesOut(keys: String) throws {
        _ = try job(keys + "\nresources: {gpus: 1}")
        let error = try #require(throws: DocumentProblems.self) {
            try job(keys + "\nresources: {gpus: {remote: allowed}}")
        }
        #expect(error.problems.map(\.path) == ["resources.gpus.remote"])
    }

    @Test(arguments: ["remote: true", "remote: A B", "remote: allowed, count: 2", "optional: true, checkpoint: true"])
    func refusedRequests(gpus: String) {
        #expect(throws: DocumentProblems.self) { try job("name: a\nresources: {gpus: {\(gpus)}}") }
    }

    @Test func anOptionalGPUIsPlannedAsNoneAndStaysInTheFile() throws {
        let parsed = try job("name: a\nresources: {gpus: {count: 2, optional: true}}")
        #expect(parsed.resources.gpuRequest == nil)
        var placed = parsed
        placed.resources.setLocalGPUs(true)
        #expect(placed.resources.gpus == 2)
        #expect(try JobSpecificationParser.parse(placed.document, folder: "/", now: .epoch) == parsed)
    }

    @Test(arguments: ["lupine"])
    func aShippedProfileIsValid(name: String) throws {
        let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent()
        let text = try String(contentsOf: root.appending(path: "agents/remote-gpus/\(name).yaml"), encoding: .utf8)
        #expect(try profile(text).folder?.hasPrefix("/opt/\(name)") == true)
        #expect(try profile(text).warning == nil)
    }

    @Test(arguments: [
        ("port: 9000", "port: 0", "port"), ("port: 9000", "", "port"), ("${SERVER}", "host", "clientEnv"),
        ("/server", "{rootfs: /}", "image"), ("/server", "{dataset: a}", "image"),
        ("memory: 1GiB", "gpus: 2", "resources.gpus"), ("port: 9000", "port: 1\nmounts: []", "mounts"),
        ("port: 9000", "port: 1\nwarning: [a]", "warning"), ("port: 9000", "port: 1\nwarning: ''", "warning"),
    ])
    func aFaultyProfileNamesItsKey(old: String, new: String, key: String) throws {
        let error = try #require(throws: DocumentProblems.self) {
            try profile(RemoteGPUBench.profile.replacing(old, with: new))
        }
        #expect(error.problems.map(\.path) == [key])
    }

    @Test func theProfilesVariablesReplaceTheJobsAndExtendTheLoadersLists() throws {
        let variables = "{AT: '${SERVER}:1', LD_LIBRARY_PATH: /remote, LD_PRELOAD: /remote/a.so}"
        let environment = try profile("image: /s\nport: 1\nclientEnv: \(variables)").environment(
            ofClient: try job("name: a\nenv: {AT: mine, KEPT: '1'}").environment,
            imageEnvironment: ["LD_LIBRARY_PATH=/cuda"],
            server: IPv4Address(rawValue: 0x0A00_0001)
        )
        let entries: [String] = environment.map { "\($0.name)=\($0.value)" }
        #expect(entries == ["KEPT=1", "AT=10.0.0.1:1", "LD_LIBRARY_PATH=/remote:/cuda", "LD_PRELOAD=/remote/a.so"])
    }
}
