import JobModel
import ImageStore
import LinuxSystem
import Testing
import Transport

@testable import ClusterState
@testable import Jobs

/// What a destination hears that asks for a dump before it is there.
@Suite(.timeLimit(.minutes(5)))
struct MigrationEndpointTests {
    private static let destination = NodeID(rawValue: "b")
    private static let stranger = NodeID(rawValue: "c")
    private static let key = MigrationEndpoint.Key(job: JobID(rawValue: "job1aaaaaaaa"), number: 3)
    private static let move = Migration.sample(key.number, of: key.job, to: destination)
    /// Longer than any test.
    private static let forever: Duration = .seconds(3600)

    private func makeEndpoint(dumpTimeout: Duration = forever, knownWithin: Duration = forever) -> MigrationEndpoint {
        MigrationEndpoint(
            bytesPerSecond: 0,
            dumpTimeout: dumpTimeout,
            stateLagTimeout: knownWithin,
            facts: { _ in MigrationFacts() }
        )
    }

    /// nil when all was sent.
    private func ask(_ endpoint: MigrationEndpoint, by node: NodeID = destination) async -> RPCFailure.Code? {
        do {
            try await endpoint.send(MigrationRequest(job: Self.key.job, number: Self.key.number), to: node) { _ in }
            return nil
        } catch { return (error as? RPCFailure)?.code }
    }

    /// Waits until somebody has asked and waits himself.
    private func whenAsked(_ endpoint: MigrationEndpoint) async {
        while endpoint.waitingCount == 0 { await Task.yield() }
    }

    private func withDump(_ body: (DumpReader) async throws -> Void) async throws {
        let folder = "/tmp/godwit-desk-test-\(UInt64.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder, mode: 0o700)
        try await body(try DumpReader(imagesFolder: folder, layerArchive: nil))
        try FileSystem.removeAll(folder)
    }

    @Test func `A slow dump is not reported as missing`() async {
        let endpoint = makeEndpoint(dumpTimeout: .milliseconds(5))
        #expect(await ask(endpoint) == .notFound)
        endpoint.update(Self.move, of: Self.key.job)
        #expect(await ask(endpoint) == .unavailable)
        endpoint.withdraw(Self.key)
        #expect(await ask(endpoint) == .notFound)
    }

    @Test func `An early request waits for the state and then for the dump`() async throws {
        try await withDump { dump in
            let endpoint = makeEndpoint()
            async let answer = ask(endpoint)
            await whenAsked(endpoint)
            endpoint.update(Self.move, of: Self.key.job)
            await whenAsked(endpoint)
            endpoint.offer(dump, memory: nil, Self.key)
            #expect(await answer == nil)
        }
    }

    @Test(arguments: [true, false])
    func `A dump is complete only when the job's locks are released`(isReleased: Bool) async throws {
        try await withDump { dump in
            let endpoint = makeEndpoint()
            endpoint.update(Self.move, of: Self.key.job)
            endpoint.offer(dump, memory: nil, Self.key) { isReleased }
            #expect(await ask(endpoint) == (isReleased ? nil : .notFound))
        }
    }

    @Test func `A migration that the state does not show in time is not found`() async {
        #expect(await ask(makeEndpoint(knownWithin: .milliseconds(5))) == .notFound)
    }

    @Test func `A waiting request fails at once when the dump is withdrawn`() async {
        let endpoint = makeEndpoint()
        endpoint.update(Self.move, of: Self.key.job)
        async let answer = ask(endpoint)
        await whenAsked(endpoint)
        endpoint.withdraw(Self.key)
        #expect(await answer == .notFound)
        // The state, which says the same as before, does not bring it back.
        endpoint.update(Self.move, of: Self.key.job)
        #expect(await ask(endpoint) == .notFound)
    }

    @Test(arguments: [nil, Migration.sample(4, of: key.job, to: destination)])
    func `A waiting request fails at once when the migration is aborted`(next: Migration?) async {
        let endpoint = makeEndpoint(knownWithin: .milliseconds(5))
        endpoint.update(Self.move, of: Self.key.job)
        async let answer = ask(endpoint)
        await whenAsked(endpoint)
        endpoint.update(next, of: Self.key.job)
        #expect(await answer == .notFound)
    }

    @Test func `Only the destination that the state names gets a dump`() async throws {
        try await withDump { dump in
            let endpoint = makeEndpoint(knownWithin: .milliseconds(5))
            // An agent that was restarted may hold the container before its state names the move.
            endpoint.offer(dump, memory: nil, Self.key)
            endpoint.update(nil, of: Self.key.job)
            #expect(await ask(endpoint) == .notFound)
            endpoint.update(Self.move, of: Self.key.job)
            #expect(await ask(endpoint) == nil)
            #expect(await ask(endpoint, by: Self.stranger) == .notFound)
            let pages = PagesRequest(job: Self.key.job, number: Self.key.number, process: 1, runs: [])
            let failure = await #expect(throws: RPCFailure.self) { try await endpoint.pages(pages, to: Self.stranger) }
            #expect(failure?.message.contains("does not migrate") == true)
            endpoint.update(nil, of: Self.key.job)
            #expect(await ask(endpoint) == .notFound)
        }
    }
}

extension Migration {
    /// A move from node `a` that has begun.
    static func sample(_ number: UInt64, of job: JobID, to node: NodeID) -> Migration {
        Migration(
            MigrationOrder(job: job, to: node, by: nil, reason: "because", time: .epoch),
            number: number,
            source: NodeID(rawValue: "a"),
            incarnation: Incarnation(rawValue: 1)
        )
    }
}
