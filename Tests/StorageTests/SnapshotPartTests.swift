import JobModel
import Testing

@testable import Storage

/// Snapshots that are stored in several rows.
struct SnapshotPartTests {
    private let scratch = Scratch()

    private func snapshot(_ index: UInt64, bytes: UInt8) -> StoredSnapshot {
        var snapshot = StoredSnapshot(index: index, term: term, state: Array(0..<bytes))
        snapshot.partByteLimit = 10
        return snapshot
    }

    private func storeWithParts() async throws -> StateStore {
        let (store, _) = try await StateStore.open(folder: scratch.path)
        try await store.commit(StateBatch(entries: [entry(1), entry(2)]))
        try await store.save(snapshot(1, bytes: 45))
        return store
    }

    private func partCount(in store: StateStore) async throws -> Int64? {
        try await store.reading { try $0.integer("SELECT count(*) FROM snapshotPart") }
    }

    @Test(arguments: [(10, 0), (11, 2), (30, 3)] as [(UInt8, Int64)], [false, true])
    func `A snapshot replaces all parts of the last one`(size: (UInt8, Int64), isReceived: Bool) async throws {
        let store = try await storeWithParts()
        let next = snapshot(2, bytes: size.0)
        if isReceived { try await store.commit(StateBatch(snapshot: next)) } else { try await store.save(next) }
        #expect(try await store.load().snapshot?.state == next.state)
        #expect(try await partCount(in: store) == size.1)
        try await store.close()
    }

    @Test func `An interrupted or refused snapshot leaves the last one complete`() async throws {
        let store = try await storeWithParts()
        let next = snapshot(9, bytes: 30)
        try await store.pool.write { try SnapshotPartTable.write(part: 0, of: next, set: 7, to: $0) }
        #expect(try await store.load().snapshot?.state == Array(0..<45))
        await #expect(throws: StorageError.self) { try await store.save(next) }
        #expect(try await partCount(in: store) == 5)
        try await store.close()
    }

    @Test(arguments: [
        "DELETE FROM snapshotPart WHERE number = 4", "UPDATE snapshotPart SET checksum = 1",
        "DELETE FROM currentPartSet",
    ])
    func `Damage is detected`(change: String) async throws {
        try await storeWithParts().close()
        try Database(path: scratch.file).run(script: change)
        let error = await #expect(throws: StorageError.self) { try await StateStore.open(folder: scratch.path) }
        #expect(error?.code == .damaged)
    }
}
