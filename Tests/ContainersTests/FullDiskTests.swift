import JobModel
import LinuxSystem
import Testing

@testable import Containers

@Suite struct FullDiskTests {
    /// Runs `body` with a file system of 1 MiB and 64 inodes, and a function that uses up the inodes.
    private func withFewInodes(_ body: (_ folder: String, _ exhaust: () -> Void) throws -> Void) async throws {
        let folder = "/tmp/godwit-inodes-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder)
        defer {
            try? Mounts.unmount(folder, isLazy: true)
            try? FileSystem.removeAll(folder)
        }
        let mount = ProgramCommand.tool("mount", ["-t", "tmpfs", "-o", "size=1m,nr_inodes=64", "small", folder])
        try #require(try await ProcessRunner.run(mount, timeout: testTimeout).isSuccess)
        try body(folder) { for number in 1...64 { try? FileSystem.createFolder("\(folder)/ballast/\(number)") } }
    }

    @Test func `The reason for a kill is stored without a free inode`() async throws {
        try await withFewInodes { path, exhaust in
            let folder = ContainerFolder(path: path)
            try FileSystem.writePlain([], to: folder.shimSpecification)
            exhaust()
            let excess = DiskExcess(used: .mebibytes(1), fileCount: 60)
            try folder.record(excess)
            #expect(folder.readDiskExcess() == excess)
        }
    }

    @Test func `A disk is exhausted without free inodes or without free blocks`() async throws {
        try await withFewInodes { path, exhaust in
            #expect(!ContainerRuntime.isDiskExhausted(at: path))
            exhaust()
            #expect(ContainerRuntime.isDiskExhausted(at: path))
            try FileSystem.removeAll(path + "/ballast")
            try FileSystem.writePlain([UInt8](repeating: 1, count: 1000 << 10), to: path + "/large")
            #expect(ContainerRuntime.isDiskExhausted(at: path))
        }
    }

    @Test func `A full disk does not disprove user namespaces, and they are tested again`() async throws {
        try await withFewInodes { path, exhaust in
            exhaust()
            let early = UserNamespace.prerequisiteReport(in: path)
            #expect(early.isPresent)
            #expect(early.detail.contains("not tested"))
            try FileSystem.removeAll(path + "/ballast")
            #expect(!UserNamespace.prerequisiteReport(in: path).detail.contains("not tested"))
        }
    }

    @Test func `A full disk drops log lines, but keeps the container and its exit record`() async throws {
        try await TestNode.run { node in
            let small = "\(node.folder)/small"
            try FileSystem.createFolder(small)
            try Mounts.tmpfs(on: small, size: .mebibytes(1))
            defer { try? Mounts.unmount(small, isLazy: true) }
            var configuration = node.configuration
            configuration.stateFolder = small
            configuration.logFileLimit = .mebibytes(16)
            let runtime = try ContainerRuntime(configuration, slice: node.slice, criu: nil)
            // 8 MiB of output with prefixes; the program must come to its end all the same.
            let running = try await runtime.start(node.request("a-1", ["/probe", "print", "200000"]))
            let exit = try await runtime.exit(of: running.id)
            #expect(exit.isSuccess)
            #expect(exit.droppedLineCount > 0)
            try await runtime.remove(running.id)
        }
    }
}
