import Functions
import HTTPClient
import JobModel
import Synchronization
import Testing

@testable import Triggers

struct TriggerSourceTests {
    private static func at(_ seconds: Int) -> Timestamp { Timestamp(seconds: 1_800_000_000) + .seconds(seconds) }

    private struct Folder {
        var files: FileCompletionTracker

        init(settle: Int = 5) {
            var trigger = FunctionTrigger(.folder(path: "/in"))
            trigger.settleTime = .seconds(settle)
            files = FileCompletionTracker(trigger)
        }

        /// Lists a folder of one file.
        mutating func delay(
            at now: Int,
            changed: Int = 0,
            closed: Int? = nil,
            isOpen: Bool = false,
            _ change: (inout FileCompletionTracker.File) -> Void = { _ in }
        ) -> Duration? {
            var file = FileCompletionTracker.File(path: [1], version: "\(changed)", changeTime: at(changed))
            change(&file)
            defer { files.endListing() }
            return files.delay(of: file, closed: closed.map(at), now: at(now)) { isOpen }
        }
    }

    @Test func `A closed file counts at once, unless it is empty or the user asked for a longer wait`() {
        var (usual, patient) = (Folder(), Folder(settle: 60))
        let delays = [
            usual.delay(at: 1), usual.delay(at: 2, closed: 1), usual.delay(at: 3),
            usual.delay(at: 4, changed: 4, closed: 1), usual.delay(at: 5, changed: 5, closed: 5) { $0.isEmpty = true },
            patient.delay(at: 1, closed: 1),
        ]
        #expect(delays == [.seconds(4), nil, nil, .seconds(5), .seconds(5), .seconds(59)])
    }

    @Test func `A writer that stalls for hours keeps its file from counting`() {
        var folder = Folder()
        let delays = [folder.delay(at: 10, isOpen: true), folder.delay(at: 9000, isOpen: true), folder.delay(at: 9001)]
        #expect(
            delays == [FileCompletionTracker.openFileRecheckDelay, FileCompletionTracker.openFileRecheckDelay, nil]
        )
    }

    @Test(arguments: [-60, 60, 86_400])
    func `On NFS a file must be seen unchanged, whatever the server's clock says`(skew: Int) {
        var folder = Folder()
        let delays = [0, 4, 5].map { now in folder.delay(at: now, changed: skew) { $0.isOnNetwork = true } }
        #expect(delays == [.seconds(5), .seconds(1), nil])
    }

    private final class Server: HTTPClient {
        let answers: Mutex<[String]>
        let urls = Mutex<[String]>([])

        init(_ answers: String...) { self.answers = Mutex(answers) }

        func send(_ request: HTTPRequest) -> HTTPResponse {
            urls.withLock { $0.append(request.url) }
            return HTTPResponse(status: 200, body: Array(answers.withLock { $0.isEmpty ? "" : $0.removeFirst() }.utf8))
        }
    }

    private static func page(_ keys: [String], next: String? = nil) -> String {
        let objects = keys.map {
            "<Contents><Key>\($0)</Key><LastModified>2026-11-21T09:00:00.250Z</LastModified><ETag>&#34;e&#34;</ETag>"
                + "<Size>3</Size></Contents>"
        }
        let more = next.map { "<IsTruncated>true</IsTruncated><NextContinuationToken>\($0)</NextContinuationToken>" }
        return "<ListBucketResult>\(objects.joined())\(more ?? "")<EncodingType>url</EncodingType></ListBucketResult>"
    }

    private static func list(_ source: FunctionTrigger.Source, from server: Server) async throws -> SourceListing {
        let trigger = FunctionTrigger(source)
        let order = ListingRequest(function: JobID(rawValue: "f"), owner: UserID(rawValue: "ada"), trigger: trigger)
        let login = Array("AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\nAWS_ENDPOINT_URL=http://s3.invalid".utf8)
        return try await LocalSources(http: server) { _, _ in nil }.list(order, login: login, under: nil, refusing: nil)
    }

    @Test func `A bucket is listed in pages, without folders and keys that would leave the input folder`() async throws
    {
        let bucket = FunctionTrigger.Source.storage(try #require(S3Location(text: "s3://inbox/in")))
        let server = Server(
            Self.page(["in/", "in/a+b%2Bc", "in/d/", "in/.uploads/1"], next: "t/1="),
            Self.page(["in/../up", "in//x", "in/%FF", "other", "in/d/e"])
        )
        let listing = try await Self.list(bucket, from: server)
        #expect(listing.objects.map(\.name) == ["a b+c", "d/e"] && listing.objects.first?.version == "e 3")
        #expect(server.urls.withLock { $0.last }?.contains("?continuation-token=t%2F1%3D&") == true)
        for broken in [Server("<html/>"), Server(Self.page([], next: "t"), Self.page([], next: "t"))] {
            await #expect(throws: (any Error).self) { try await Self.list(bucket, from: broken) }
        }
    }

    @Test func `DICOMweb is read past short pages, with counts as numbers or strings`() async throws {
        func page(_ uid: String, _ count: String) -> String {
            #"[{"0020000D": {"Value": ["\#(uid)"]}, "00201208": {"Value": [\#(count)]}}]"#
        }
        let source = DICOMwebSource(url: "http://pacs.invalid", filter: "", settleTime: .zero)
        let server = Server(page("1.2", "2"), page("..", "1"), page("1.3", #""3""#), "[]")
        let listing = try await source.list(login: [], through: server)
        #expect(listing.objects.map { "\($0.name) \($0.version)" } == ["1.2 2", "1.3 3"])
        for broken in [Server(page("1.2", ""), "[]"), Server(page("1.2", "2"), page("1.2", "2"), "[]")] {
            await #expect(throws: ListingError.self) { try await source.list(login: [], through: broken) }
        }
    }

    @Test func `A study that gets an image while it is counted is left for the next listing`() async throws {
        func study(_ id: String, isStable: Bool = true) -> String {
            #"{"ID": "\#(id)", "IsStable": \#(isStable), "LastUpdate": "20261121T090000"}"#
        }
        let server = Server(
            #"{"Last": 9}"#,
            "[\(study("a")), \(study("b")), \(study("../c"))]",
            #"{"CountInstances": 2}"#,
            study("a"),
            #"{"CountInstances": 3}"#,
            study("b", isStable: false)
        )
        let listing = try await Self.list(.dicom(url: "http://orthanc.invalid"), from: server)
        #expect(
            listing.objects.map { "\($0.name) \($0.version) \($0.arrivalTime)" } == ["a 2 2026-11-21T09:00:00.000Z"]
        )
        #expect(listing.summary.unfinishedCount == 1 && listing.summary.skipped.unusableCount == 1)
    }
}
