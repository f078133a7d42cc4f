import ControlMessages
import Digests
import FoundationEssentials
import Methods
import SwiftProtobuf
import Transport

/// The upload of a submitter's file to the leader; a folder is sent as a tar archive.
///
/// The content is read twice rather than stored: once to compute its digest, and once to send the part that the leader
/// lacks.
struct Upload: Sendable {
    /// The maximum number of consecutive attempts without progress.
    private static let attemptLimit = 5

    private let path: String
    private let form: StreamForm
    private let files: any SubmitterFiles
    private(set) var digest = ""
    private var size: UInt64 = 0

    init(path: String, form: StreamForm, files: any SubmitterFiles) {
        self.path = path
        self.form = form
        self.files = files
    }

    /// Reads the content for its digest and size.
    mutating func computeDigest() async throws {
        let hasher = try RunningDigest()
        var count: UInt64 = 0
        try await files.stream(path, as: form, from: 0) {
            hasher.update($0)
            count += UInt64($0.count)
        }
        digest = hasher.text()
        size = count
    }

    /// Uploads the content, skipping the bytes that the leader already has from an interrupted attempt or submission.
    func send(for submission: Submission) async throws {
        defer { submission.report(.uploadEnded) }
        var highestOffset = UInt64(0)
        var attempts = 0
        while true {
            do {
                return try await submission.withConnection {
                    try await send(through: $0) { resumeOffset, sent in
                        if resumeOffset > highestOffset {
                            highestOffset = resumeOffset
                            attempts = 0
                        }
                        submission.report(.uploading(path: path, sentBytes: sent, totalBytes: size))
                    }
                }
            } catch var failure as any AgentFailure {
                attempts += 1
                guard failure.rpcFailure.code == .unavailable, attempts < Self.attemptLimit else {
                    failure.message = "\(path) was not sent: \(failure.message)"
                    throw failure
                }
                try await submission.sleep(.seconds(attempts))
            }
        }
    }

    /// Makes one attempt; `progress` gets the offset at which it resumed, and the current offset.
    private func send(through agent: any AgentConnection, progress: (UInt64, UInt64) -> Void) async throws {
        let call = try agent.exchange(
            .fileUpload,
            .with {
                $0.sha256 = digest
                $0.sizeBytes = size
            }
        )
        defer { call.cancel() }
        for try await reply in call.replies {
            if reply.isComplete { return }
            var sent = reply.offsetBytes
            progress(reply.offsetBytes, sent)
            try await files.stream(path, as: form, from: sent) { bytes in
                try await call.send(.with { $0.data = Data(bytes) })
                sent += UInt64(bytes.count)
                progress(reply.offsetBytes, sent)
            }
            call.finish()
        }
        throw RPCFailure(.unavailable, "the agent did not confirm the upload")
    }
}
