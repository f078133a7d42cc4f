import JobModel
import ClusterState
import ControlMessages
import Foundation
import LinuxSystem
import Placement
import Providers
import SwiftProtobuf
import Testing
import YAML

@testable import Control
@testable import Jobs
@testable import Scaling

@Suite struct InventoryTests {
    private static let now = Timestamp(seconds: 1_800_000_000)

    private func report(
        _ power: PowerState,
        suspends: Bool = false,
        listed condition: ProviderMachine.Condition?,
        token: String = "a",
        wasAccepted: Bool = true,
        absence: Duration = .seconds(60)
    ) -> MachineReport? {
        var record = MachineRecord(NodeID(rawValue: "m-1"), of: "m", at: Self.now)
        (record.power, record.suspends, record.token) = (power, suspends, "a")
        let found = condition.map { ProviderMachine(MachineIdentity(clusterID: "o", name: "m-1", token: token), $0) }
        return Inventory(listedMachines: found.map { [$0] } ?? []).report(
            on: record,
            wasAccepted: wasAccepted,
            absence: absence
        )
    }

    @Test func `A machine has stopped only by a list that is newer than the order`() {
        #expect(report(.stopping, listed: nil) == .gone)
        #expect(report(.stopping, listed: nil, wasAccepted: false) == nil)
        #expect(report(.stopping, listed: .stopping) == nil)
        #expect(report(.stopping, listed: .suspended) == nil, "its disk is still paid for")
        #expect(report(.stopping, listed: .suspended, token: "") == .suspended)
        #expect(report(.stopping, suspends: true, listed: .suspended) == .suspended)
    }

    @Test func `What a list lacks for a moment, or says of an earlier machine, changes nothing`() {
        #expect(report(.booting, listed: nil) == nil)
        #expect(report(.on, listed: nil) == nil)
        #expect(report(.suspended, listed: nil) == nil)
        #expect(report(.suspended, listed: nil, absence: .seconds(180)) == .gone)
        #expect(report(.booting, listed: .failed("no host"), token: "b") == nil)
        #expect(report(.booting, listed: .failed("no host")) == .failed("no host"))
    }

    @Test func `A listing replaces an earlier listing's report, but not that of an output fetch`() {
        var record = MachineRecord(NodeID(rawValue: "m-1"), of: "m", at: Self.now)
        record.power = .draining
        #expect(
            Inventory.merge(.suspended, into: .outputEvacuated(keeper: nil), of: record)
                == .outputEvacuated(keeper: nil)
        )
        #expect(Inventory.merge(nil, into: .suspended, of: record) == nil)
        record.power = .booting
        #expect(Inventory.merge(nil, into: .refused("quota"), of: record) == .refused("quota"))
    }

    @Test func `Orphans are kept for a day after a recovery`() {
        let recovery = Recovery(lineage: 7, node: NodeID(rawValue: "a"), time: .epoch)
        let end = Timestamp(seconds: 86400)
        #expect(Inventory.orphanGraceEnd(after: recovery, now: .epoch) == end)
        #expect(Inventory.orphanGraceEnd(after: recovery, now: end) == nil)
        #expect(Inventory.orphanGraceEnd(after: nil, now: .epoch) == nil)
    }

    @Test func `Only a marked machine is an orphan`() {
        let marks = ["b", ""].map { MachineIdentity(clusterID: "o", name: "m-1", token: $0) }
        #expect(
            Inventory(listedMachines: marks.map { ProviderMachine($0, .running) }).orphans(in: MachineTable()) == [
                marks[0]
            ]
        )
    }
}

@Suite struct ProviderFileTests {
    private func problem(_ text: String) throws -> String? {
        let document = try YAMLDocument.read(Array(text.utf8))
        do { _ = try ProviderKind.provider(from: document, folder: "/var/lib/none", environment: [:]) } catch {
            return error.description
        }
        return nil
    }

    @Test func `A wrong file is told with its place and a remedy`() throws {
        #expect(
            try problem("region: x")?.contains("kind: is missing; write one of exec, ec2, openstack, local") == true
        )
        #expect(try problem("kind: lokal")?.contains("local") == true)
        #expect(try problem("kind: local\nsubnett: 10.0.0.0/24")?.contains("line 2") == true)
        #expect(try problem("kind: local\nsubnet: 10.0.0.0/24\nprogram: /usr/bin/true") == nil)
    }

    @Test func `An autoscaled gateway is told to run no jobs`() {
        var launch = LaunchParameters(className: "door")
        launch.isGateway = true
        #expect(CloudInit.text(name: "door-1", launch).contains("GODWIT_LIMITS_SCHEDULES_JOBS=false"))
    }

    @Test func `Administrators' values are quoted in the text for cloud-init`() throws {
        let url = "https://example.org/a\"; reboot #.deb"
        let launch = LaunchParameters(
            className: "m",
            options: ["package": url],
            seeds: ["a:1", "b:2"],
            identity: "KEY\nCERT\n"
        )
        let text = CloudInit.text(name: "m-1", launch)
        func texts(_ node: DocumentNode) -> [String] {
            switch node.content {
            case .scalar(let text, _): [text]
            case .sequence(let nodes): nodes.flatMap(texts)
            case .mapping(let pairs): pairs.flatMap { texts($0.value) }
            }
        }
        let all = texts(try YAMLDocument.read(Array(text.utf8)))
        #expect(all.filter { $0.contains("reboot") } == [url])
        #expect(all.contains("KEY\nCERT\n"))
        #expect(all.contains("GODWIT_CLUSTER_JOIN=a:1,b:2\nGODWIT_CLUSTER_VOTER=never\n"))
    }
}

@Suite struct OutputFoldersTests {
    @Test func `Output arrives whole, replaces nothing, and stays within its folder`() async throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "godwit-output-\(UUID())").path
        defer { try? FileSystem.removeAll(folder) }
        let large = String(repeating: "0123456789", count: 60_000)
        for (path, text) in ["from/logs/job/1": "theirs", "from/logs/job/2": large, "to/logs/job/1": "ours"] {
            try FileSystem.createFolder("\(folder)/\(path)")
            try FileSystem.replace("\(folder)/\(path)/log", with: text)
        }
        let (machine, keeper) = (
            OutputFolders(stateFolder: folder + "/from"), OutputFolders(stateFolder: folder + "/to")
        )
        let name = NodeID(rawValue: "m-1")
        try await keeper.receiveLogs(from: name) { take in try await machine.send(since: .epoch) { try take($0) } }
        #expect(try FileSystem.readText(folder + "/to/logs/job/1/log") == "ours")
        #expect(try FileSystem.readText(folder + "/to/logs/job/2/log") == large)

        let piece = WireOutputFetchReply.with { ($0.job, $0.incarnation, $0.file) = ("../../state", 1, "log") }
        func escape() async throws { try await keeper.receiveLogs(from: name) { take in try take(piece) } }
        await #expect(throws: FolderTransfer.Failure.self) { try await escape() }
        #expect(try FileSystem.list(folder + "/to").sorted() == ["logs", "logs-arriving"])
    }
}
