import ClusterModel
import Digests
import HTTPServer
import LinuxSystem
import NIOCore
import NIOHTTP1
import Synchronization

/// Serves the static files of the web UI, which are the same for all users and contain no cluster data.
///
/// `index.html` refers to the other files under `version/DIGEST/`, so browsers can cache them without revalidating.
final class PageFiles: Sendable {
    private static let mediaTypes = [
        "html": "text/html; charset=utf-8", "js": "text/javascript; charset=utf-8", "css": "text/css; charset=utf-8",
        "svg": "image/svg+xml", "png": "image/png",
    ]
    private static let plainText = "text/plain; charset=utf-8"

    private let folder: String
    /// The digest of all files, computed when `index.html` was last served.
    private let lastVersion = Mutex("")

    init(folder: String) { self.folder = folder }

    func response(for path: [String], to request: Request) throws -> Response {
        guard [.GET, .HEAD].contains(request.method) else {
            var refusal = APIError(.methodNotAllowed, "the page's files take GET; the API is below api/v1")
            refusal.headers.add(name: "allow", value: "GET, HEAD")
            throw refusal
        }
        let missing = APIError(.notFound, "the page has no such file; the API is below api/v1")
        guard path.allSatisfy(Self.isSafeComponent) else { throw missing }
        let requestedVersion = path.count > 2 && path[0] == "version" ? path[1] : nil
        let name = path.isEmpty ? "index.html" : path.dropFirst(requestedVersion == nil ? 0 : 2).joined(separator: "/")
        let knownType = Self.mediaTypes[String(name.split(separator: ".").last ?? "")]
        let installed = InstalledFiles(pageFolder: folder)
        var type = knownType ?? Self.plainText
        var bytes: [UInt8]
        if path.first == "manual" {
            bytes = try installed.manual(path.dropFirst().joined(separator: "/"))
            // The manual's examples are read, and never run.
            if !type.hasPrefix("image/") { type = Self.plainText }
        } else if path == ["xterm", "xterm.css"] {
            bytes = try installed.xtermStyles()
        } else if path == ["xterm", "modules.js"] {
            bytes = try installed.xtermModules()
        } else {
            guard knownType != nil, let content = try? FileSystem.read(folder + "/" + name) else { throw missing }
            bytes = content
        }
        if name == "index.html" {
            bytes = Array(
                String(decoding: bytes, as: UTF8.self).replacing("\"./", with: "\"version/\(try version())/").utf8
            )
        }
        // Packages give all files a fixed modification time, so the ETag must come from the content.
        let digest = try RunningDigest()
        digest.update(bytes)
        let tag = "\"\(digest.text().prefix(32))\""
        // A page loaded before an upgrade receives the new files, but must not cache them under the old version's URL.
        let isCurrent = requestedVersion == lastVersion.withLock { $0 }
        let caching = isCurrent ? "max-age=31536000, immutable" : "no-cache"
        let headers: HTTPHeaders = ["content-type": type, "etag": tag, "cache-control": caching]
        if request.headers["if-none-match"].contains(tag) { return Response(.notModified, headers: headers) }
        return Response(.ok, headers: headers, body: .whole(ByteBuffer(bytes: bytes)))
    }

    private func version() throws -> String {
        let digest = try RunningDigest()
        for entry in try FileSystem.tree(at: folder + "/") where entry.status.kind != .folder {
            digest.update(Array(entry.path.utf8) + ((try? FileSystem.read(folder + entry.path)) ?? []))
        }
        let version = String(digest.text().prefix(16))
        lastVersion.withLock { $0 = version }
        return version
    }

    private static func isSafeComponent(_ part: String) -> Bool {
        !part.hasPrefix(".") && part.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
    }
}
