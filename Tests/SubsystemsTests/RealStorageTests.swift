import JobModel
import LinuxSystem
import HTTPClient
import Testing

@testable import Files

/// Against the S3 of `with-clouds`, which checks signatures; `integration/test providers` runs these.
@Suite(.timeLimit(.minutes(5)))
struct RealStorageTests {
    private let scratch = ScratchStore()
    private let http = CurlClient(timeLimit: .seconds(120), responseLimitBytes: 1 << 20)
    private let login: [UInt8]

    init() throws {
        let folder = try #require(ProcessRunner.environmentVariable("GODWIT_CLOUDS"), "run integration/test providers")
        login = try FileSystem.read("\(folder)/s3-login")
    }

    private func put(_ bytes: [UInt8], at place: S3Location, with storage: ObjectStorage) async throws -> [Int64] {
        var pieces: [Int64] = []
        try await storage.put(scratch.add(bytes).contentPath, at: place, through: http, TransferRetries(delays: [])) {
            if $0 > 0 { pieces.append($0) }
        }
        return pieces
    }

    private func get(_ place: S3Location, with storage: ObjectStorage) async throws -> [UInt8] {
        let download = Download(store: scratch.store, http: http, retries: TransferRetries(delays: []))
        let digest = try await download.fetch("\(place)", for: ScratchStore.owner, expecting: nil, Progress()) {
            storage.request("GET", place)
        }
        return try FileSystem.read(scratch.store.entry(digest, of: ScratchStore.owner).contentPath, limit: 16 << 20)
    }

    @Test(arguments: [("empty", 0, 0), ("deep/a b+c=\u{E9}%", 1000, 1), ("parts", 11 << 20, 3)])
    func `An uploaded object downloads unchanged`(key: String, size: Int, parts: Int) async throws {
        var storage = try ObjectStorage(secret: login, named: "s3")
        storage.partBytes = 5 << 20
        let place = try #require(S3Location(text: "s3://results/\(key)"))
        let bytes = Array(String(repeating: "a prime: 11", count: size / 11).utf8)
        #expect(try await put(bytes, at: place, with: storage).count == parts)
        for _ in 0..<2 { #expect(try await get(place, with: storage).elementsEqual(bytes) as Bool) }
        _ = try await put([1], at: place, with: storage)
        #expect(try await get(place, with: storage) == [1], "the node's copy is outdated")
    }

    @Test func `A probe leaves neither an object nor an upload`() async throws {
        let storage = try ObjectStorage(secret: login, named: "s3")
        let bucket = try #require(S3Location(text: "s3://results"))
        try await storage.probe(bucket.appending("probed"), through: http, TransferRetries(delays: []))
        for query in ["list-type=2", "uploads="] {
            let answer = try await http.send(storage.request("GET", bucket, query: query))
            #expect(answer.isSuccess && !answer.text.contains("probed"), "\(answer.text)")
        }
    }

    @Test func `A refusal is reported with its code`() async throws {
        for (line, text, code) in [
            ("AWS_SECRET_ACCESS_KEY=wrong", "s3://results/a", "SignatureDoesNotMatch"),
            ("", "s3://absent/a", "NoSuchBucket"),
        ] {
            let storage = try ObjectStorage(secret: login + line.utf8, named: "s3")
            let place = try #require(S3Location(text: text))
            let problem = await #expect(throws: FileProblem.self) { try await put([1], at: place, with: storage) }
            #expect(problem?.description.contains(code) == true)
            let early = await #expect(throws: FileProblem.self) {
                try await storage.probe(place, through: http, TransferRetries(delays: []))
            }
            #expect(early?.description.contains(code) == true)
        }
    }
}
