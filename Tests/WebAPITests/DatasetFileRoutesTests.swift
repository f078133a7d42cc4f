import ControlMessages
import DatasetFiles
import Digests
import Foundation
import HTTPServer
import JobClient
import NIOCore
import SwiftProtobuf
import Synchronization
import Testing
import Transport

@testable import WebAPI

struct DatasetFileRoutesTests {
    private let manifest: Manifest

    init() throws {
        let files = ["a-b": "12", "a/b": "345", "a/c/d": "", "e": "6789"]
        manifest = try Manifest(
            uploading: files.map {
                .init(.file, path: $0, size: Int64($1.utf8.count), content: try RunningDigest.of(text: $1))
            }
        )
    }

    @Test(arguments: [
        ("", false, "a a-b e"), ("/a/", false, "a/b a/c"), ("./a", true, "a/b a/c a/c/d"), ("e", false, "e"),
    ])
    func `A listing has the content of a folder, or the file itself`(
        path: String,
        isRecursive: Bool,
        paths: String
    ) throws {
        #expect(try manifest.listing(of: path, isRecursive: isRecursive).map(\.path).joined(separator: " ") == paths)
    }

    @Test func `The end of a damaged file is withheld`() throws {
        var splitter = ContentSplitter([try manifest.index(ofFile: "e")], of: manifest)
        #expect(try splitter.split(Data("67".utf8)).count == 2)
        #expect(throws: RPCFailure.self) { try splitter.split(Data("80".utf8)) }
        #expect(throws: RPCFailure.self) { try splitter.finish() }
    }

    @Test(arguments: [1, 4, 100])
    func `An upload skips what the node has, and may end early`(chunkBytes: Int) async throws {
        let text = #"{"contents": ["a-b", "a/b", "e"], "offsetBytes": 1}"# + "\n2345" + "67"
        let rest = Mutex(ByteBuffer(string: text))
        var request = HTTPListener.Request(path: [])
        request.readBody = {
            rest.withLock { $0.readableBytes == 0 ? nil : $0.readSlice(length: min(chunkBytes, $0.readableBytes)) }
        }
        let body = ListedBody(request)
        let line = try ListedBody.request(await body.firstLine(ListMemory()))
        body.expect(try ListedBody.contents(of: line, in: manifest), of: manifest, offset: line.offsetBytes)
        var sent = Data()
        try await body.send(manifest.index(ofFile: "a/b"), from: 1) { sent += $0 }
        try await body.send(manifest.index(ofFile: "e"), from: 0) { sent += $0 }
        #expect(sent == Data("4567".utf8))
    }
}
