import JobModel
import Glibc
import LinuxSystem
import Testing

@testable import Containers

/// What a machine with systemd does to containers, and what runc and CRIU do there.
@Suite(.timeLimit(.minutes(5)))
struct HostTests {
    /// A runtime whose runc does something else for one verb.
    private func runtime(_ node: TestNode, _ verb: String, _ instead: String) async throws -> ContainerRuntime {
        let script = "#!/bin/sh\ncase \"$*\" in *' \(verb) '*) \(instead);; *) exec runc \"$@\";; esac\n"
        try FileSystem.writeAtomically(script, to: "\(node.folder)/runc", mode: 0o755)
        var configuration = node.configuration
        configuration.runc = "\(node.folder)/runc"
        return try ContainerRuntime(configuration, slice: node.slice, criu: await NodeFacts.shared.value.criu)
    }

    @Test func `An exit during a shutdown is marked as such`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-1", ["/probe", "terminate"]))
            _ = try await node.line(of: running.id) { $0 == "ready" }
            let shim = try #require(try node.runtime.folder(of: running.id).readShim())
            kill(shim.pid, SIGTERM)
            kill(running.process.pid, SIGTERM)
            let exit = try await node.runtime.exit(of: running.id)
            #expect(exit.cause == .code(3) && exit.isShutdown)
            #expect(try await !node.runToEnd("b-1", ["exit", "3"]).exit.isShutdown)
        }
    }

    @Test func `A container in the wrong cgroup is killed, and the error names both cgroups`() async throws {
        try await TestNode.run { node in
            let other = try node.slice.create("other")
            let list = try #require(other.processList)
            let runtime = try await runtime(node, "run", "runc \"$@\" && cat init.pid >\(list)")
            let error = await #expect(throws: ContainerError.self) {
                try await runtime.start(node.request("a-1", ["/probe", "wait"]))
            }
            #expect(error?.description.contains("\(other.path) instead of \(node.slice.path)/a-1") == true)
            try await other.remove()
        }
    }

    @Test func `A container that an earlier release left in another cgroup is moved at the adoption`() async throws {
        try await TestNode.run { node in
            let running = try await node.runtime.start(node.request("a-2", ["/probe", "count"]))
            _ = try await node.line(of: running.id) { $0 == "count 3" }
            let (own, old) = (try node.runtime.cgroup(of: running.id), try node.slice.create("a-1"))
            let processes = try own.processes()
            try old.takeProcesses(of: own)
            #expect(own.otherCgroupPath(of: running.process) == old.path)
            _ = try await node.runtime.adopt()
            #expect(try own.processes() == processes && !old.exists)
        }
    }

    @Test func `A restore whose CRIU fails and never exits ends with CRIU's error`() async throws {
        try await TestNode.run { node in
            let first = try await node.runtime.start(node.request("a-1", ["/probe", "count"]))
            _ = try await node.line(of: first.id) { $0 == "count 3" }
            var options = CheckpointOptions(folder: try node.memoryFolder())
            options.postDumpAction = .kill
            _ = try await node.runtime.checkpoint(first.id, options)
            let line = "pie: 7: Error (criu/pie/restorer.c:2292): BUG at criu/pie/restorer.c:2292"
            let runtime = try await runtime(
                node,
                "restore",
                "mkdir -p criu; echo '\(line)' >criu/restore.log; sleep 3600"
            )
            let request = RestoreRequest(id: ContainerID(rawValue: "a-2"), image: node.image, folder: options.folder)
            let error = await #expect(throws: ContainerError.self) { try await runtime.restore(request) }
            #expect(error?.code == .restoreFailed && error?.description.contains("BUG at") == true)
        }
    }
}
