import ClusterState
import Foundation
import GPU
import JobModel
import QoS
import Storage
import Testing

@testable import Replication
@testable import Agent
@testable import Containers
@testable import Copies
@testable import FileJournal
@testable import Jobs
@testable import Providers
@testable import Triggers

/// Swift names are the keys of stored JSON, so a rename would silently drop what an earlier release wrote.
///
/// `StoredSchema.txt` lists every stored key and case. With `GODWIT_RECORD=1` new lines are added to it; lines are
/// removed only by hand.
struct StoredSchemaTests {
    /// The types that one release writes and another reads; the explorer finds the types inside them.
    private let roots: KeyValuePairs<String, any Decodable.Type> = [
        // The replicated state. Shared types come first, to give them short paths.
        "reason": Reason.self,
        "specification": JobSpecification.self,
        "job": JobRecord.self,
        "state": ClusterState.self,
        "command": Command.self,
        // What agents send each other as JSON.
        "viewHeader": ViewHeader.self,
        "viewUpdate": ViewUpdate.self,
        "listingOrder": ListingRequest.self,
        "serviceReport": ServiceReport.self,
        "recordPage": RecordPage.self,
        "archiveParcel": ArchiveService.TransferredJob.self,
        // What a node stores for itself.
        "provenance": ProvenanceRecord.self,
        "datasetNote": DatasetSidecar.self,
        "checkpointArchive": ArchiveDescription.self,
        "qos": QoSController.self,
        "gpuHealth": GPUHealth.self,
        "gpuSuspension": GPUSuspension.self,
        "unknownJobs": UnknownJobs.SavedJobs.self,
        "mirrorCursor": MirrorLog.Cursor.self,
        "mirrorJournal": MirrorCore.Journal.self,
        "container": ContainerFolder.Record.self,
        "runtimeSpecification": RuntimeSpecification.self,
        "image": PreparedImage.self,
        "outputPlan": OutputPlan.self,
        "volumeDeliveries": VolumeDeliveries.self,
        "resultRecord": ResultRecord.self,
        "clusterDefaults": ClusterDefaults.self,
        "apptainerLayout": ApptainerRoot.Layout.self,
        "restoredDevices": RestoredDevices.self,
        "mountedFiles": MountedFiles.self,
        "keptInodes": PreservedInodes.self,
        "mountIdentities": MountIdentities.self,
        "openInputs": OpenInputs.self,
        "journalReplica": JournalReplica.self,
        "segment": SegmentID.self,
        "trackerSettings": TrackerSettings.self,
        "trackerRequest": TrackerRequest.self,
        "localMachine": LocalMachine.Record.self,
        "pilot": PilotRecord.self,
    ]

    @Test func `The code reads exactly the recorded keys and cases`() throws {
        let explorer = SchemaExplorer()
        var read = Set(try roots.flatMap { try explorer.lines(of: $0.value, named: $0.key) })
        // The section "worker" has no value, so it is never stored.
        for (name, type) in ViewPart.valueTypes.sorted(by: { $0.key < $1.key }) where name != "worker" {
            read.formUnion(try explorer.lines(of: type, named: "viewSection.\(name)"))
        }
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(path: "StoredSchema.txt")
        var recorded = Set(try String(contentsOf: file, encoding: .utf8).split(separator: "\n").map(String.init))
        if ProcessInfo.processInfo.environment["GODWIT_RECORD"] == "1" {
            recorded.formUnion(read)
            try Data((recorded.sorted().joined(separator: "\n") + "\n").utf8).write(to: file)
        }
        let lost = recorded.subtracting(read).sorted()
        #expect(lost == [], "These are no longer read. Keep a stored name with CodingKeys or a raw value.")
        let new = read.subtracting(recorded).sorted()
        #expect(
            new == [],
            "Record these with GODWIT_RECORD=1. A new key of an existing type must be @OmitEmpty or optional."
        )
    }

    private struct Example: Decodable {
        enum Mode: String, Decodable { case on, off = "disabled" }
        enum Event: Decodable { case began, ended(code: Int, Mode?) }

        private var isPrivate: Bool?
        var events: [String: [Event]]
        var mode: Mode
    }

    @Test func `The explorer finds private keys, cases, labels and raw values`() throws {
        let expected = [
            "x.events.*[].began", "x.events.*[].ended", "x.events.*[].ended._1?: like x.mode",
            "x.events.*[].ended.code: Int", "x.isPrivate?: Bool", "x.mode = disabled", "x.mode = on",
        ]
        #expect(try SchemaExplorer().lines(of: Example.self, named: "x").sorted() == expected)
    }
}
