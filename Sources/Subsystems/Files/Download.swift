import JobModel
import Digests
import LinuxSystem
import HTTPClient
package import Synchronization

/// Downloads a file over HTTP into the ``FileStore``.
///
/// An interrupted download resumes with a range request. That request is conditional on the ETag or date of the first
/// response, so parts of two versions are never joined.
struct Download: Sendable {
    let store: FileStore
    let http: any HTTPClient
    let retries: TransferRetries

    /// The state of receiving one response body.
    private struct BodyState {
        var writer: PartialFileWriter?
        var total: Int64?
        var failure: (any Error)?
    }

    /// Downloads a file and returns its SHA-256; `name` is a cache key that identifies the source and the login.
    ///
    /// A cached file with the `expected` digest needs no request. Without a digest, the cache is revalidated.
    func fetch(
        _ name: String,
        for owner: UserID,
        expecting expected: String?,
        _ progress: Progress,
        request: () async throws -> HTTPRequest
    ) async throws -> String {
        let entry = store.entry("source-" + (try RunningDigest.of(text: name)), of: owner)
        return try await store.withLock(entry) {
            if let expected, store.entry(expected, of: owner).hasContent { return expected }
            let request = try await request()
            return try await retries.run(bytesSoFar: { entry.partialSize }) {
                let cachedFields = (entry[note: "known"] ?? "").split(separator: "\n").map(String.init)
                let isCached =
                    expected == nil && cachedFields.count == 2 && store.entry(cachedFields[0], of: owner).hasContent
                guard
                    try await download(request, into: entry, cachedVersion: isCached ? cachedFields[1] : nil, progress)
                else {
                    return cachedFields[0]
                }
                let digest: String
                do { digest = try await store.commit(entry, of: owner, expecting: expected) } catch let problem
                    as FileProblem
                {
                    throw FileProblem("\(problem); correct `sha256`, or the file on the server")
                }
                try entry.set(note: "known", to: "\(digest)\n\(entry[note: "version"] ?? "")")
                return digest
            }
        }
    }

    /// Completes the entry's partial file; returns false if the server still has the version `cachedVersion`.
    private func download(
        _ baseRequest: HTTPRequest,
        into entry: FileStore.Entry,
        cachedVersion: String?,
        isRedirected: Bool = false,
        _ progress: Progress
    ) async throws -> Bool {
        var request = baseRequest
        // Resume only with a known ETag or date, or the remaining bytes could come from a different file.
        let version = entry[note: "version"] ?? ""
        let offset = version.isEmpty ? 0 : entry.partialSize
        if offset > 0 {
            request.headers["Range"] = "bytes=\(offset)-"
            // S3 does not support If-Range.
            request.headers[Self.isETag(version) ? "If-Match" : "If-Range"] = version
        } else if let cachedVersion {
            request.headers[Self.isETag(cachedVersion) ? "If-None-Match" : "If-Modified-Since"] = cachedVersion
        }
        let body = Shared(BodyState())
        request.sink = { head, bytes in
            body.value.withLock { body in
                do {
                    if body.writer == nil { body = try begin(head, into: entry, at: offset) }
                    try body.writer?.append(bytes)
                    progress.update(body.writer?.size ?? 0, of: body.total)
                } catch { body.failure = error }
                return body.failure == nil
            }
        }
        let response: HTTPResponse
        do { response = try await http.send(request) } catch {
            try Task.checkCancellation()
            throw body.value.withLock(\.failure) ?? FileProblem(error)
        }
        if response.status == 304, offset == 0, cachedVersion != nil { return false }
        if offset > 0, [412, 416].contains(response.status) {
            try FileSystem.removeAll(entry.partialPath)
            return try await download(baseRequest, into: entry, cachedVersion: nil, progress)
        }
        if !isRedirected, let redirected = ObjectStorage.redirect(baseRequest, after: response) {
            return try await download(
                redirected,
                into: entry,
                cachedVersion: cachedVersion,
                isRedirected: true,
                progress
            )
        }
        guard response.isSuccess else { throw FileProblem(response) }
        // The sink is never called for an empty file.
        if body.value.withLock(\.writer) == nil { _ = try begin(response, into: entry, at: offset) }
        return true
    }

    private func begin(_ head: HTTPResponse, into entry: FileStore.Entry, at offset: Int64) throws -> BodyState {
        let length = head.headers["content-length"].flatMap { Int64($0) }.map { min(max(0, $0), 1 << 60) }
        try store.requireSpace(for: length ?? 0, of: entry.owner)
        guard head.status == 206 else {
            let writer = try store.writer(to: entry, truncating: true)
            let tag = head.headers["etag"].flatMap { Self.isETag($0) ? $0 : nil }
            try entry.set(note: "version", to: tag ?? head.headers["last-modified"] ?? "")
            return BodyState(writer: writer, total: length)
        }
        guard offset > 0, head.headers["content-range"]?.hasPrefix("bytes \(offset)-") == true else {
            try FileSystem.removeAll(entry.partialPath)
            throw FileProblem("the server sent the wrong byte range", isTransient: true)
        }
        return BodyState(writer: try store.writer(to: entry), total: length.map { offset + $0 })
    }

    /// Whether a version is a strong ETag rather than a date.
    private static func isETag(_ version: String) -> Bool { version.hasPrefix("\"") }
}

/// A value that a thread of libcurl shares with a task.
package final class Shared<Value: Sendable>: Sendable {
    /// The value behind its lock.
    package let value: Mutex<Value>
    package init(_ value: Value) { self.value = Mutex(value) }
}

extension FileProblem {
    init(_ error: HTTPError) { self.init(error.description, isTransient: error.kind == .uncertain) }

    /// Explains an error response, with the remedy.
    init(_ response: HTTPResponse) {
        let name = response.element("Code") ?? ""
        let code = name.isEmpty ? "" : " (\(name.prefix(60)))"
        let remedy =
            switch (response.status, name) {
            case (_, "NoSuchBucket"): "; check the name of the bucket"
            case (_, "RequestTimeTooSkewed"): "; set the clock of the node"
            case (301, "PermanentRedirect"), (_, "AuthorizationHeaderMalformed"):
                "; set AWS_REGION and AWS_ENDPOINT_URL in the secret of `login` to those of the bucket"
            case (401, _), (403, _), (_, "ExpiredToken"): "; check `login`, its secret and what its key may do"
            case (404, _): "; check its name"
            default: ""
            }
        let isTransient =
            [408, 429].contains(response.status) || response.status >= 500 && response.status != 501
            || response.isSuccess
            || ObjectStorage.transientCodes.contains(name)
        self.init("the server answered with status \(response.status)\(code)\(remedy)", isTransient: isTransient)
    }
}

extension HTTPResponse {
    /// The text of the first element with this name, in the flat XML of an S3 response.
    func element(_ name: String) -> String? {
        let text = text
        return text.firstRange(of: "<\(name)>").map { String(text[$0.upperBound...].prefix { $0 != "<" }) }
    }
}
