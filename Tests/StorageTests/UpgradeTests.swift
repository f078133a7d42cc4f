import Foundation
import Storage
import Testing

struct UpgradeTests {
    let scratch = Scratch()
    var folder: String { scratch.path + "/state" }
    var kept: String { folder + ".before-version-7" }

    /// One life of an agent that stores an entry; returns the copy that it made.
    private func live(version: Int, keepsCopy: Bool = true) async throws -> String? {
        let (store, stored) = try await StateStore.open(folder: folder)
        let copy = try await store.upgrade(to: version, keepsCopy: keepsCopy)
        try await store.commit(StateBatch(entries: [entry(stored.nextIndex)]))
        try await store.close()
        return copy
    }

    private func keptEntries() async throws -> [LogEntry] {
        let (store, stored) = try await StateStore.open(folder: kept)
        try await store.close()
        return stored.entries
    }

    @Test func theCopyIsMadeOnceAndHoldsNothingNew() async throws {
        #expect(try await live(version: 6, keepsCopy: false) == nil)
        #expect(try await live(version: 6) == nil)
        #expect(try await live(version: 7) == kept)
        #expect(try await live(version: 7) == nil)
        #expect(try await keptEntries() == [entry(1), entry(2)])
    }

    @Test func aSecondUpgradeReplacesTheCopyAndWhatACrashLeft() async throws {
        _ = try await live(version: 6, keepsCopy: false)
        _ = try await live(version: 7)
        try FileManager.default.removeItem(atPath: folder)
        for path in [folder, kept + ".partial"] { try FileManager.default.copyItem(atPath: kept, toPath: path) }
        #expect(try await live(version: 6) == nil)
        #expect(try await live(version: 7) == kept)
        #expect(try await keptEntries() == [entry(1), entry(2)])
        #expect(!FileManager.default.fileExists(atPath: kept + ".partial"))
    }
}
