import AgentMessages
import ClusterState
import ControlMessages
import Foundation
import JobModel
import LinuxSystem
import Synchronization
import Testing

@testable import Jobs

/// A keeper's store follows what the origin's store offers.
final class OutputStoreTests {
    private static let disk = NodeDisk(node: NodeID(rawValue: "n1"), member: 1)
    private let folder = FileManager.default.temporaryDirectory.appending(path: "godwit-copy-\(UUID())").path
    private let job = JobID(rawValue: "job1aaaaaaaa")
    private let origin: OutputStore
    private let copy: OutputStore

    init() throws {
        for name in ["origin", "keeper"] { try FileSystem.createFolder("\(folder)/\(name)") }
        origin = OutputStore(origin: Self.disk, folder: folder + "/origin")
        copy = try CopiedOutputs(stateFolder: folder + "/keeper").store(of: Self.disk)
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    private func key(_ number: UInt32) -> ContainerKey {
        ContainerKey(job: job, incarnation: Incarnation(rawValue: number))
    }

    private func archive(_ text: String?, as number: UInt32) throws {
        try FileSystem.createFolder(folder + "/new")
        if let text { try FileSystem.replace(folder + "/new/0000000001.log", with: "1 stdout F \(text)\n") }
        try origin.logs.keep(folder + "/new", of: key(number))
    }

    @discardableResult
    private func offer(mirrors: Bool = true) throws -> [ContainerKey] {
        try copy.storeSmallLogs(of: [origin.describe(.logs(job))], mirrors: mirrors)[job.rawValue] ?? []
    }

    private func copiedLines() async throws -> [String] {
        let lines = Mutex<[String]>([])
        try await copy.logs.read(LogQuery(job: job), present: { [] }, isOver: { true }) { batch in
            lines.withLock { $0 += batch.map { String(decoding: $0.text, as: UTF8.self) } }
        }
        return lines.withLock { $0 }
    }

    @Test func `Small and empty logs travel in the offer, and a large one must be read`() async throws {
        try archive("first", as: 1)
        try archive(nil, as: 2)
        try archive(String(repeating: "x", count: LogFiles.packLimit), as: 3)
        #expect(try offer() == [key(3)])
        #expect(try await copiedLines() == ["first"])
        #expect(try copy.logs.files.entries(of: job).count == 2)
        #expect(try copy.logs.files.unpackedJobs().isEmpty)
    }

    @Test func `A copy is replaced and deleted with its original, but only by its origin`() async throws {
        try archive("first", as: 1)
        try offer()
        try origin.logs.files.replace(key(1), withNotice: "removed")
        try offer()
        // The reader reports the missing file before the notice.
        #expect(try await copiedLines().dropFirst() == ["removed"])
        try origin.logs.remove(job)
        try offer(mirrors: false)
        #expect(try await copiedLines().dropFirst() == ["removed"])
        try offer()
        #expect(try copy.logs.jobs().isEmpty)
    }

    @Test func `Each change of a log or a kept item is noted`() async throws {
        let noted = Mutex<[OutputItem]>([])
        OutputChanges.observe(origin.folder) { item in noted.withLock { $0.append(item) } }
        defer { OutputChanges.observe(origin.folder, nil) }
        let result = KeptOutputs.id(ofResultOf: job)
        try archive("first", as: 1)
        try origin.logs.remove(job)
        try await origin.kept.keep(folder + "/result", asResultOf: job, of: UserID(rawValue: "ada"), at: .epoch)
        try await origin.kept.discard(result)
        #expect(noted.withLock { $0 } == [.logs(job), .logs(job), .kept(result), .kept(result)])
    }

    @Test func `The datasets of a copied job are known after a restart, until its copies are gone`() throws {
        try archive("first", as: 1)
        var item = try origin.describe(.logs(job))
        item.datasets = ["scans@1"]
        try copy.recordUses(of: [item])
        try offer()
        let reopened = try #require(CopiedOutputs(stateFolder: folder + "/keeper").all.first)
        try reopened.pruneUses()
        #expect(try reopened.jobs(using: ["scans@1"]) == [job.rawValue])
        try reopened.logs.remove(job)
        try reopened.pruneUses()
        #expect(try reopened.usedVersions().isEmpty)
    }

    @Test func `A new disk has no logs of earlier jobs, but one from an earlier release may have all`() throws {
        try archive("first", as: 1)
        #expect(CopiedOutputs(stateFolder: origin.folder).logsSince == .epoch)
        let since = CopiedOutputs(stateFolder: folder + "/keeper").logsSince
        try FileSystem.createFolder(folder + "/keeper/logs")
        #expect(since > .epoch)
        #expect(CopiedOutputs(stateFolder: folder + "/keeper").logsSince == since)
    }
}

struct OutputQueueTests {
    private let item = OutputItem.logs(JobID(rawValue: "job1aaaaaaaa"))
    private var queue = OutputQueue()

    @Test mutating func `An item that changes while it is copied is copied again`() {
        queue.add(item, changed: Timestamp(seconds: 1))
        let taken = queue.take(from: .logs, limit: 9)
        queue.add(item, changed: Timestamp(seconds: 2))
        #expect(queue.oldestChange == Timestamp(seconds: 1))
        queue.finish(taken)
        #expect(queue.oldestChange == Timestamp(seconds: 2))
    }

    @Test mutating func `A declined item waits for the next retry, and keeps its age`() {
        queue.add(item, changed: Timestamp(seconds: 1))
        let taken = queue.take(from: .logs, limit: 9)
        queue.finish(taken, declined: [item])
        let early = queue.take(from: .logs, limit: 9)
        #expect(early.isEmpty)
        #expect(queue.oldestChange == Timestamp(seconds: 1))
        queue.retryDeclined()
        let later = queue.take(from: .logs, limit: 9)
        #expect(later == [item])
    }
}

/// The nodes n1 to n3 are in the north, and n4 in the south.
struct OutputKeeperChoiceTests {
    private static let north = SiteID(rawValue: "north")
    private static let south = SiteID(rawValue: "south")
    private var state = ClusterState()

    init() { for number in 1...4 { register(number, member: UInt64(number)) } }

    private static func node(_ number: Int) -> NodeID { NodeID(rawValue: "n\(number)") }

    private mutating func register(_ number: Int, member: UInt64, labels: [Label] = []) {
        let registration = NodeRegistration(
            node: Self.node(number),
            member: member,
            site: number == 4 ? Self.south : Self.north,
            address: "10.0.0.\(number):7420",
            vcpus: 2,
            memory: .gibibytes(1),
            labels: labels,
            time: .epoch
        )
        _ = state.apply(.node(.registerNode(registration)))
    }

    private func keeper(of number: Int, within sites: [SiteID]? = nil, _ current: NodeDisk? = nil) -> NodeDisk? {
        OutputKeeperQuery(origin: Self.node(number), sites: sites, current: current)
            .answer(in: state, for: Self.node(number))
    }

    @Test func `A copy stays at its site if it can, and never leaves its allowed sites`() throws {
        #expect([Self.node(2), Self.node(3)].contains(try #require(keeper(of: 1)).node))
        #expect(keeper(of: 4) != nil)
        #expect(keeper(of: 4, within: [Self.south]) == nil)
    }

    @Test(arguments: [2, 3])
    mutating func `A node that may never vote gets copies last`(number: Int) {
        register(number, member: UInt64(number), labels: [NodeRecord.nonVoterLabel])
        #expect(keeper(of: 1)?.node == Self.node(5 - number))
    }

    @Test func `A keeper stays unless it fails or has a new disk, and readers ask it`() throws {
        let last = NodeDisk(node: Self.node(4), member: 4)
        #expect(keeper(of: 1, last) == last)
        #expect(keeper(of: 1, NodeDisk(node: Self.node(4), member: 9)) == keeper(of: 1))
        let failing = OutputKeeperQuery(origin: Self.node(1), sites: nil, current: last, isFailing: true)
        #expect(failing.answer(in: state, for: Self.node(1)) == keeper(of: 1))
        let holders = OutputHoldersQuery(origin: Self.node(1), sites: nil).answer(in: state, for: Self.node(2))
        #expect(holders.last == last.node)
    }

    @Test func `An origin is gone if it is unknown or has another disk`() {
        let disks = [(1, 1), (1, 9), (7, 7)].map { NodeDisk(node: Self.node($0), member: UInt64($1)) }
        let query = OutputOriginsQuery(origins: disks.map { .init(disk: $0, updated: .epoch) })
        #expect(query.answer(in: state, for: Self.node(2)) == [.present, .gone, .gone])
    }
}
