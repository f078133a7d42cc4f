import ClusterModel
import Digests
import HTTPServer
import LinuxSystem
import NIOCore
import NIOHTTP1

/// The files of the web page; they are the same for everybody and hold no data.
struct PageFiles: Sendable {
    private static let mediaTypes = [
        "html": "text/html; charset=utf-8", "js": "text/javascript; charset=utf-8", "css": "text/css; charset=utf-8",
        "svg": "image/svg+xml", "png": "image/png",
    ]

    let folder: String

    func response(for path: [String], to request: Request) throws -> Response {
        guard [.GET, .HEAD].contains(request.method) else {
            var refusal = APIError(.methodNotAllowed, "the page's files take GET; the API is below api/v1")
            refusal.headers.add(name: "allow", value: "GET, HEAD")
            throw refusal
        }
        let name = path.isEmpty ? "index.html" : path.joined(separator: "/")
        guard path.allSatisfy(Self.isPlain), let ending = name.split(separator: ".").last,
            let type = Self.mediaTypes[String(ending)], let bytes = try? FileSystem.read(folder + "/" + name)
        else { throw APIError(.notFound, "the page has no such file; the API is below api/v1") }
        // Packages give all files one time, so only the content tells versions apart.
        let digest = try RunningDigest()
        digest.update(bytes)
        let tag = "\"\(digest.text().prefix(32))\""
        let headers: HTTPHeaders = ["content-type": type, "etag": tag, "cache-control": "no-cache"]
        if request.headers["if-none-match"].contains(tag) { return Response(.notModified, headers: headers) }
        return Response(.ok, headers: headers, body: .whole(ByteBuffer(bytes: bytes)))
    }

    private static func isPlain(_ part: String) -> Bool {
        !part.hasPrefix(".") && part.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
    }
}
