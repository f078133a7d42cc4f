import Checkpointing
import ImageStore
import JobModel
import LinuxSystem
import Testing

@testable import AgentTestSupport
@testable import Jobs

/// The choice between post-copy and pre-copy, and the source's bounds.
struct PreCopyTests {
    @Test func `A user namespace prevents post-copy only on a node that says so`() {
        let host = SimulatedContainerHost(clock: VirtualTime())
        let plain = JobSpecification(name: "a", kind: .batch, image: .rootFolder(path: "/"))
        var isolated = plain
        isolated.container.isIsolated = true
        #expect(isolated.postCopyBlocker(hasUnixUser: false, on: host) == nil)
        host.isolatedPostCopyBlocker = "no device"
        #expect(isolated.postCopyBlocker(hasUnixUser: false, on: host) == "no device")
        #expect(isolated.postCopyBlocker(hasUnixUser: true, on: host) == nil)
        #expect(plain.postCopyBlocker(hasUnixUser: false, on: host) == nil)
        var growing = plain
        growing.resources.memory = .gibibytes(1)
        growing.resources.maxMemory = .gibibytes(4)
        #expect(growing.postCopyBlocker(hasUnixUser: false, memoryLimit: .gibibytes(1), on: host) == nil)
        #expect(growing.postCopyBlocker(hasUnixUser: false, memoryLimit: .gibibytes(2), on: host) != nil)
    }

    @Test func `Pre-copy serves large, requested migrations without post-copy, and leaves space for the dump`() {
        let large = MigrationFacts(memory: .mebibytes(1000))
        #expect(PreCopy.isUseful(large, isRequestedByUser: true))
        #expect(!PreCopy.isUseful(large, isRequestedByUser: false))
        #expect(!PreCopy.isUseful(MigrationFacts(memory: large.memory, isLazy: true), isRequestedByUser: true))
        #expect(!PreCopy.isUseful(MigrationFacts(memory: .mebibytes(100)), isRequestedByUser: true))
        #expect(PreCopy.byteLimit(large, space: .mebibytes(1216)) == 100 << 20)
        #expect(PreCopy.byteLimit(large, space: .mebibytes(500)) == 0)
    }

    @Test func `Memory is sent once, within the limit, and only to the destination`() async throws {
        let ownProcess = try #require(FileSystem.linkTarget("/proc/self").flatMap { Int32($0) })
        let endpoint = MigrationEndpoint(
            bytesPerSecond: 0,
            facts: { _ in MigrationFacts() },
            processes: { _ in [ownProcess] }
        )
        let job = JobID(rawValue: "job1aaaaaaaa")
        endpoint.update(.sample(1, of: job, to: NodeID(rawValue: "b")), of: job)
        func bytes(sentTo node: String) async throws -> UInt64 {
            let request = MigrationRequest(job: job, number: 1, isInquiry: true, preCopyLimit: 1 << 20)
            var total: UInt64 = 0
            try await endpoint.send(MigrationRequest(request.wire), to: NodeID(rawValue: node)) { part in
                for piece in part.pieces { total += piece.region.rawLength }
            }
            return total
        }
        await #expect(throws: (any Error).self) { try await bytes(sentTo: "c") }
        let first = try await bytes(sentTo: "b")
        #expect(first > 0)
        #expect(first <= 1 << 20)
        #expect(try await bytes(sentTo: "b") == 0)
    }

    @Test func `References survive the wire`() async throws {
        var part = MigrationPart(pieces: try await PagePieces.encode { [1] })
        part.pieces[0].references = PageReferences(pages: 6, numbers: [9, 4])
        #expect(try MigrationPart(part.wire) == part)
    }
}
