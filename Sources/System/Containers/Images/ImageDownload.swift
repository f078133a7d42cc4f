internal import JobModel
internal import LinuxSystem
internal import Synchronization

/// One download into an OCI layout: retries skopeo after errors, keeps finished layers, and reports progress.
final class ImageDownload: Sendable {
    /// The most attempts in a row that finish no layer.
    static let attemptLimit = 5
    static let backoff = Backoff(first: .seconds(2), maximum: .seconds(16))
    /// The timeout for one attempt, even if it makes progress, so that a slow registry cannot block a job forever.
    static let attemptTimeout = Duration.seconds(86_400)
    /// A shorter download is not reported.
    static let firstReportDelay = Duration.seconds(3)
    private static let totalAttemptLimit = 100
    /// skopeo gives this prefix to a blob until it is complete and verified.
    private static let partPrefix = "oci-put-blob"

    private let reference: String
    private let folder: String
    private let blobs: BlobCache
    private let stallLimit: Duration
    private let report: @Sendable (String) async -> Void
    private let finishedBlobs = Mutex<[String: ByteCount]>([:])
    /// The blobs that were in the layout before the download began.
    private let existingBlobs: Set<String>
    /// The folder of a copy to `dir:`, which each attempt begins anew; nil for a copy to the layout.
    private let plainFolder: String?

    init(
        of reference: String,
        into folder: String,
        blobs: BlobCache,
        stallLimit: Duration,
        access: ImageAccess,
        plainFolder: String? = nil
    ) throws {
        self.plainFolder = plainFolder
        self.reference = reference
        self.folder = folder
        self.blobs = blobs
        self.stallLimit = stallLimit
        report = { await access.reportProgress?($0) }
        existingBlobs = Set(try FileSystem.list(folder + "/blobs/sha256"))
    }

    /// Runs `copy` until it succeeds; `hasAnswered` says that the registry was reachable a moment ago.
    func run(hasAnswered: Bool, _ copy: @escaping @Sendable () async throws -> Void) async throws {
        var attempts = 0
        var failures = 0
        while true {
            let countBefore = finishedBlobs.withLock(\.count)
            do { return try await attempt(copy) } catch let error as ContainerError {
                attempts += 1
                failures = finishedBlobs.withLock(\.count) > countBefore ? 1 : failures + 1
                // A node that has no route to the registry asks its peers at once.
                let fault = RegistryFault(error)
                let isRetried = fault?.isTransient == true || fault == .unreachable && (hasAnswered || attempts > 1)
                guard isRetried, failures < Self.attemptLimit, attempts < Self.totalAttemptLimit else { throw error }
                let delay = Self.backoff.delay(attempt: failures)
                await report("attempt \(attempts) failed (\(fault?.rawValue ?? "")); retrying in \(delay.text)")
                try await Task.sleep(for: delay)
                for part in partialBlobs { try FileSystem.removeAll(part) }
            }
        }
    }

    private func attempt(_ copy: @escaping @Sendable () async throws -> Void) async throws {
        defer { keepFinishedBlobs() }
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask(name: "image.copy") { try await copy() }
            group.addTask(name: "image.watch") { try await self.watch() }
            defer { group.cancelAll() }
            try await group.next()
        }
    }

    /// Monitors the size of the download, and throws if it stalls.
    private func watch() async throws {
        // Each report adds a line to the job's history, so they become rarer.
        var intervals = Backoff(first: Self.firstReportDelay, maximum: .seconds(300))
        var nextReport = ContinuousClock.now + intervals.next()
        var last = (size: ByteCount.zero, at: ContinuousClock.now)
        while true {
            try await Task.sleep(for: .milliseconds(500))
            keepFinishedBlobs()
            let sizes =
                finishedBlobs.withLock { Array($0.values) } + partialBlobs.compactMap { FileSystem.status($0)?.size }
            let size = sizes.reduce(ByteCount.zero, +)
            if size != last.size { last = (size, .now) }
            if .now - last.at > stallLimit { throw RegistryFault.stallError(of: reference, for: stallLimit) }
            guard .now >= nextReport else { continue }
            nextReport = .now + intervals.next()
            await report("\(size) downloaded")
        }
    }

    private var partialBlobs: [String] {
        if let plainFolder { return ((try? FileSystem.list(plainFolder)) ?? []).map { "\(plainFolder)/\($0)" } }
        return ((try? FileSystem.list(folder)) ?? []).filter { $0.hasPrefix(Self.partPrefix) }.map { "\(folder)/\($0)" }
    }

    private func keepFinishedBlobs() {
        for name in (try? FileSystem.list(folder + "/blobs/sha256")) ?? [] where !existingBlobs.contains(name) {
            let path = "\(folder)/blobs/sha256/\(name)"
            let size = FileSystem.status(path)?.size ?? .zero
            if finishedBlobs.withLock({ $0.updateValue(size, forKey: name) == nil }) { blobs.store(path) }
        }
    }
}
