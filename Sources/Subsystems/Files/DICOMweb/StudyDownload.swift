import Glibc
import HTTPClient
import JobModel
import LinuxSystem
import Synchronization

/// Retrieves a study from a DICOMweb service (WADO-RS) as a tar archive.
struct StudyDownload: Sendable {
    let store: FileStore
    let http: any HTTPClient

    private struct BodyState {
        var archive: StudyArchive?
        var failure: (any Error)?
    }

    /// Makes one attempt, and throws unless the whole study has arrived.
    func fetch(_ study: HTTPRequest, to path: String, for owner: UserID, _ progress: Progress) async throws {
        var request = study
        // Without `transfer-syntax`, the server decompresses every image, or fails if it cannot.
        request.headers["Accept"] = #"multipart/related; type="application/dicom"; transfer-syntax=*"#
        try FileSystem.removeAll(path)
        let writer = try store.writer(toFile: path, of: owner)
        let body = Shared(BodyState())
        request.sink = { head, bytes in
            body.value.withLock { body in
                do {
                    if body.archive == nil {
                        body.archive = try StudyArchive(contentType: head.headers["content-type"] ?? "")
                    }
                    try writer.append(body.archive?.convert(bytes) ?? [])
                    progress.update(writer.size, of: nil)
                } catch { body.failure = error }
                return body.failure == nil
            }
        }
        let response: HTTPResponse
        do { response = try await http.send(request) } catch {
            try Task.checkCancellation()
            throw body.value.withLock(\.failure) ?? FileProblem(error)
        }
        guard response.isSuccess else { throw FileProblem(response) }
        // Status 206 means that the server has left images out.
        guard response.status == 200, let archive = body.value.withLock(\.archive), archive.isComplete else {
            throw FileProblem("the server sent only a part of the study; see its log", isTransient: true)
        }
        try await tryOnThread {
            let file = try OwnedDescriptor(opening: path, O_WRONLY | O_NOFOLLOW)
            try archive.forEachHeader { offset, header in
                try file.seek(to: offset)
                try file.write(header)
            }
        }
    }
}
