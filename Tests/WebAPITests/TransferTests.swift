import ClusterModel
import Foundation
import HTTPServer
import JobClient
import LinuxSystem
import NIOCore
import NIOHTTP1
import Testing

@testable import WebAPI

/// Forms, uploaded files and archives.
struct TransferTests {
    private static let form =
        "--b\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\none\r\n--\r\n"
        + "--b\r\ncontent-disposition: form-data; name=attachment; filename=\"a;%22b\"\r\nX: y\r\n\r\n\r\n--b--\r\n"

    private func parts(_ text: String, pieceBytes: Int) throws -> String {
        let parsed = try MultipartParser(["content-type": "multipart/form-data; boundary=\"b\""])
        var (parser, found, bytes) = (try #require(parsed), [UInt8](), Array(text.utf8)[...])
        while !bytes.isEmpty {
            try parser.feed(Array(bytes.prefix(pieceBytes))) {
                switch $0 {
                case .part(let name, let file): found += "[\(name) \(file ?? "-")]".utf8
                case .data(let data): found += data
                }
            }
            bytes = bytes.dropFirst(pieceBytes)
        }
        try parser.finish()
        return String(decoding: found, as: UTF8.self)
    }

    @Test func `A download keeps its name, without characters that could end the header or name a folder`() {
        #expect(Response.disposition(of: "a_1.csv") == "attachment; filename=\"a_1.csv\"")
        #expect(Response.disposition(of: "ü #\"") == "attachment; filename=\"____\"; filename*=UTF-8''%C3%BC%20%23%22")
        #expect(Response.disposition(of: "a\r\n/\\\u{202E}b") == "attachment; filename=\"a_____b\"")
    }

    @Test func `A form reads the same however it is cut, and not at all when its end is missing`() throws {
        for size in 1...Self.form.utf8.count {
            #expect(try parts(Self.form, pieceBytes: size) == "[file -]one\r\n--[attachment a;\"b]")
        }
        #expect(throws: APIError.self) { try parts(String(Self.form.dropLast(3)), pieceBytes: 9) }
    }

    @Test func `Uploaded files hide the server's, and give their space back`() throws {
        // Each part of a name counts as one block.
        let limit = 7 * 4096 + 4
        let space = UploadSpace(folder: NSTemporaryDirectory(), limitBytes: limit)
        do {
            let files = UploadedFiles(in: space, seenAt: ["etc"])
            try files.beginFile("./a/b")
            try files.append([1, 2, 3])
            #expect(try files.read("/etc/a/b") == [1, 2, 3])
            for path in ["/etc/passwd", "/etc/../../etc/passwd", "/a/b"] { #expect(files.status(path) == nil) }
            for name in ["../c", "a/b", "a/b/c", "/"] { #expect(throws: APIError.self) { try files.beginFile(name) } }
            #expect(throws: APIError.self) { try files.append([4, 5]) }
            #expect(throws: APIError.self) { try files.beginFile("empty") }
        }
        try space.reserve(limit)
    }

    @Test func `Python reads an archive`() async throws {
        var zip = ZipWriter()
        var pieces = [try zip.begin("1", .folder, mode: 0o755)]
        pieces.append(try zip.begin("1/ä", .file, mode: 0o644, modified: Timestamp(seconds: 1_700_000_000)))
        pieces += [zip.append([97]), zip.append([98]), zip.finish()]
        var bytes = ByteBuffer()
        for piece in pieces { bytes.writeImmutableBuffer(piece) }
        let path = NSTemporaryDirectory() + "/godwit-\(UUID()).zip"
        defer { try? FileSystem.removeAll(path) }
        try FileSystem.writeAtomically(Array(buffer: bytes), to: path)
        let code = """
            import sys, zipfile
            z = zipfile.ZipFile(sys.argv[1])
            print(z.read('1/\\xe4'), *(member.date_time for member in z.infolist()))
            """
        let result = try await ProcessRunner.run(ProgramCommand("python3", ["-c", code, path]), timeout: .seconds(60))
        #expect(result.outputText == "b'ab' (1980, 1, 1, 0, 0, 0) (2023, 11, 14, 22, 13, 20)", "\(result.errorText)")
    }
}
