import ClusterModel
import Glibc
import LinuxSystem
import Providers
import Synchronization

/// S3-compatible storage, as a user's secret describes it.
struct ObjectStorage: Sendable {
    /// A larger file goes in parts of at least this size, and a break costs one of them.
    var partBytes: Int64 = 64 << 20

    private let key: AWSKey
    private let region: String
    private let endpoint: String

    /// Reads lines `NAME=text` with the variables of AWS's programs.
    init(secret: [UInt8], named name: String) throws {
        var values: [String: String] = [:]
        for line in ((try? SavedText.read(secret)) ?? "").split(separator: "\n") {
            let parts = line.trimmingPrefix("export ").split(separator: "=", maxSplits: 1)
            let words = parts.map { String($0.filter { !$0.isWhitespace && !"\"'".contains($0) }) }
            if words.count == 2 { values[words[0].uppercased()] = words[1] }
        }
        region = values["AWS_REGION"] ?? values["AWS_DEFAULT_REGION"] ?? values["REGION"] ?? "us-east-1"
        let address = values["AWS_ENDPOINT_URL_S3"] ?? values["AWS_ENDPOINT_URL"] ?? values["ENDPOINT_URL"]
        guard let key = AWSKey(variables: values), isLabel(region.lowercased()),
            let endpoint = baseURL(address ?? "https://s3.\(region).amazonaws.com")
        else {
            throw FileProblem(
                "the secret '\(name)' needs the lines AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=..., and may have "
                    + "AWS_REGION=... and AWS_ENDPOINT_URL=https://...; store it anew with `godwit secret set \(name)`"
            )
        }
        (self.key, self.endpoint) = (key, endpoint)
    }

    /// `query` is sorted and escaped: libcurl before 8.3 signs it as it stands.
    func request(_ method: String, _ place: StoragePlace, query: String = "") -> HTTPRequest {
        let path = "\(place.bucket)/\(place.key)".utf8.split(separator: UInt8(ascii: "/"))
            .map { percentEncoded(String(decoding: $0, as: UTF8.self)) }.joined(separator: "/")
        var request = HTTPRequest(method, "\(endpoint)/\(path)\(query.isEmpty ? "" : "?")\(query)")
        request.headers["x-amz-content-sha256"] = "UNSIGNED-PAYLOAD"
        request.headers["x-amz-security-token"] = key.sessionToken
        request.signature = .init(scope: "\(region):s3", key: key.id, secret: key.secret)
        return request
    }

    /// Stores a file; the object appears whole or not at all.
    func put(
        _ path: String,
        at place: StoragePlace,
        through http: any HTTPClient,
        _ persistence: Persistence,
        sent: (Int64) -> Void
    ) async throws {
        func send(_ request: HTTPRequest, part: Range<Int64>? = nil) async throws -> HTTPAnswer {
            try await persistence.run {
                var request = request
                if let part { request.source = try Self.source(path, part) }
                let answer: HTTPAnswer
                do throws(ProviderError) { answer = try await http.send(request) } catch {
                    try Task.checkCancellation()
                    throw FileProblem(error)
                }
                // The end of an upload can fail with status 200.
                guard answer.isSuccess, answer.element("Code") == nil else { throw FileProblem(answer) }
                sent(part.map { $0.upperBound - $0.lowerBound } ?? 0)
                return answer
            }
        }
        func post(_ query: String, _ body: String) -> HTTPRequest {
            var request = request("POST", place, query: query)
            (request.body, request.headers["Content-Type"]) = (body, "application/octet-stream")
            return request
        }
        let size = FileSystem.status(path)?.size.rawValue ?? 0
        guard size > partBytes else {
            _ = try await send(request("PUT", place), part: 0..<size)
            return
        }
        // The bounds of S3.
        guard size <= 5 << 40 else { throw FileProblem("an object has at most 5 TiB; write smaller files") }
        let length = max(partBytes, size / 10_000 + 1)
        let upload = "uploadId=" + percentEncoded(try await send(post("uploads=", "")).element("UploadId") ?? "")
        do {
            var parts = ""
            for (number, start) in zip(1..., stride(from: 0, to: size, by: Int(length))) {
                let request = request("PUT", place, query: "partNumber=\(number)&\(upload)")
                let tag = try await send(request, part: start..<min(start + length, size)).headers["etag"] ?? ""
                parts += "<Part><PartNumber>\(number)</PartNumber><ETag>\(tag)</ETag></Part>"
            }
            _ = try await send(post(upload, "<CompleteMultipartUpload>\(parts)</CompleteMultipartUpload>"))
        } catch {
            // Parts are paid for.
            _ = try? await http.send(request("DELETE", place, query: upload))
            throw error
        }
    }

    private static func source(
        _ path: String,
        _ part: Range<Int64>
    ) throws -> (byteCount: Int64, read: @Sendable (Int) -> [UInt8]?) {
        let reader = try PartReader(path, part)
        return (part.upperBound - part.lowerBound, { try? reader.read(upTo: $0) })
    }
}

/// Reads some bytes of a file, piece by piece.
final class PartReader: Sendable {
    private let file: OwnedDescriptor
    private let left: Mutex<Int64>

    init(_ path: String, _ part: Range<Int64>) throws {
        file = try OwnedDescriptor(opening: path, O_RDONLY | O_NOFOLLOW)
        left = Mutex(part.upperBound - part.lowerBound)
        try file.seek(to: part.lowerBound)
    }

    /// Empty at the end.
    func read(upTo count: Int) throws -> [UInt8] {
        try left.withLock { left in
            let bytes = left == 0 ? [] : try file.read(upTo: Int(min(Int64(count), left)))
            left -= Int64(bytes.count)
            return bytes
        }
    }
}
