import ControlMessages
import DatasetFiles
import Foundation
import JobModel
import LinuxSystem
import Testing
import Transport

@testable import Datasets

@Suite(.timeLimit(.minutes(1)))
struct VolumeTreeTests {
    private let scratch = ScratchStore()
    private let root: String
    private let tree: VolumeTree

    init() throws {
        root = scratch.folder + "/volume"
        try FileSystem.createFolder(root + "/folder")
        for path in ["outside", "volume/file"] { try FileSystem.replace("\(scratch.folder)/\(path)", with: "old") }
        try #require(unsafe symlink("..", root + "/up") == 0)
        try #require(unsafe symlink("../outside", root + "/link") == 0)
        try #require(unsafe mkfifo(root + "/pipe", 0o600) == 0)
        tree = VolumeTree(root: try PathDescriptor(root))
    }

    private func staging() throws -> StagingFolder {
        try StagingFolder(in: root + ".recovery", on: NodeID(rawValue: "n1"))
    }

    private func put(_ path: String, replaces: Bool = false) throws {
        let staged = try staging()
        try FileSystem.replace(staged.newPath, with: "new")
        _ = try tree.place(staged, at: VolumePath(path), replaces: replaces, isExecutable: false) {}
    }

    @Test(arguments: ["link", "up/outside", "pipe", "pipe/x", "folder", "", "../outside", "file/x", "none", "a\0"])
    func `Only a regular file within the volume is opened`(path: String) {
        #expect(throws: RPCFailure.self) { try tree.open(VolumePath(path)) }
    }

    @Test func `A put replaces a link, and never its target`() throws {
        #expect(throws: RPCFailure.self) { try put("up/outside", replaces: true) }
        #expect(throws: RPCFailure.self) { try put("link") }
        try put("link", replaces: true)
        #expect(try FileSystem.readText(root + "/link") == "new")
        #expect(try FileSystem.readText(scratch.folder + "/outside") == "old")
    }

    @Test func `New entries get the permissions of their folder`() throws {
        try #require(unsafe chmod(root + "/folder", 0o750) == 0)
        try put("folder/inner/file")
        #expect(FileSystem.status(root + "/folder/inner")?.mode == 0o750)
        #expect(FileSystem.status(root + "/folder/inner/file")?.mode == 0o640)
    }

    @Test func `A download fails if its file shrinks, but not if it grows`() throws {
        let file = try tree.open(VolumePath("file"))
        let other = try tree.open(VolumePath("file"))
        try #require(unsafe truncate(root + "/file", 9) == 0)
        #expect(try file.read(remainingBytes: 3) == Array("old".utf8))
        try #require(unsafe truncate(root + "/file", 0) == 0)
        #expect(throws: ContentError.self) { try other.read(remainingBytes: 3) }
    }

    @Test func `A restore that fails midway leaves the old files`() throws {
        let staged = try staging()
        try FileSystem.createFolder(staged.newPath)
        for name in ["a", "b"] { try FileSystem.replace("\(staged.newPath)/\(name)", with: "new") }
        let before = try FileSystem.list(root)
        #expect(throws: RPCFailure.self) { try tree.replaceAll(by: staged, replaces: false) {} }
        #expect(throws: ContentError.self) {
            try tree.replaceAll(by: staged, replaces: true) { try FileSystem.removeAll(staged.newPath + "/b") }
        }
        #expect(try FileSystem.list(root) == before)
    }

    @Test func `A storage that hangs costs a bounded number of threads, and stops no other`() async throws {
        let threads = StorageThreads()
        let pipe = try OwnedDescriptor.pipe()
        let reading = pipe.reading.rawValue
        for _ in 0..<StorageThreads.abandonedLimit {
            let own = dup(reading)
            await #expect(throws: RPCFailure.self) {
                try await threads.run(on: "nfs", timeout: .milliseconds(1)) { _ in
                    try OwnedDescriptor(owning: own).read(upTo: 1)
                }
            }
        }
        await #expect(throws: RPCFailure.self) { try await threads.run(on: "nfs") { _ in 1 } }
        #expect(try await threads.run(on: "disk") { _ in 1 } == 1)
        _ = consume pipe
    }
}
