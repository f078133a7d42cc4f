import AccessRules
import Files
import Functions
import HTTPClient
import JobModel
import LinuxSystem
import Synchronization
import Waiting

/// Lists and watches trigger sources (folders, buckets and DICOM servers) from this node.
final class LocalSources: Sendable {
    private enum Source {
        case folder(FolderSource)
        case storage(S3Location)
        case orthanc(OrthancSource)
        case dicomWeb(DICOMwebSource)
        case queue
    }

    private struct Entry {
        var trigger: FunctionTrigger
        var source: Source
        var lastUsed = ContinuousClock.now
    }

    private static let timeLimit = Duration.seconds(600)
    /// A source's cached state is dropped when its next listing is overdue by this long.
    private static let cacheLifetime = Duration.seconds(3600)
    /// The maximum number of watches.
    ///
    /// Each watch needs a thread and an inotify instance, and by default all of root's programs share 128 instances.
    private static let watchLimit = 64

    private let watchCount = Atomic(0)
    private let http: any HTTPClient
    private let open: @Sendable (String, SecurityContext?) throws -> PathDescriptor?
    private let entries = Mutex<[JobID: Entry]>([:])

    /// `open` refuses folders that the owner may not use.
    init(http: any HTTPClient, open: @escaping @Sendable (String, SecurityContext?) throws -> PathDescriptor?) {
        self.http = http
        self.open = open
    }

    func list(
        _ request: ListingRequest,
        login: [UInt8],
        under context: SecurityContext?,
        refusing refusal: (@Sendable (String, UInt16) -> String?)?
    ) async throws -> SourceListing {
        let http = http.withAddressCheck(refusal)
        let timeoutError = ListingError("the listing took longer than \(Self.timeLimit.text); check the storage")
        return try await withTimeout(Self.timeLimit, throwing: timeoutError) { [self] in
            switch source(of: request) {
            case .folder(let folder):
                try await folder.list(as: context?.unixUser) { try self.open(request.trigger.folder ?? "", context) }
            case .storage(let place):
                try await list(
                    BucketListing(of: place, secret: login, named: request.trigger.login ?? ""),
                    through: http
                )
            case .dicomWeb(let server): try await server.list(login: login, through: http)
            case .orthanc(let server): try await server.list(login: login, through: http)
            case .queue: throw ListingError("a queue cannot be listed")
            }
        }
    }

    /// Calls `hint` when a folder changes, until the task is cancelled.
    ///
    /// It returns at once for other kinds of source, or if there are too many watches.
    func watch(_ request: ListingRequest, hint: @escaping @Sendable () -> Void) async {
        defer { watchCount.subtract(1, ordering: .relaxed) }
        guard watchCount.add(1, ordering: .relaxed).newValue <= Self.watchLimit else { return }
        if case .folder(let folder) = source(of: request) { await folder.watch(hint) }
    }

    private func list(_ bucket: BucketListing, through http: any HTTPClient) async throws -> SourceListing {
        var bucket = bucket
        var listing = SourceListing()
        var count = 0
        while let page = try await bucket.next(through: http) {
            count += max(1, page.count)
            guard count <= SourceListing.entryLimit else { throw ListingError.tooManyEntries }
            for object in page {
                let parts = object?.name.unicodeScalars.split(separator: "/", omittingEmptySubsequences: false) ?? []
                // A key that ends with a slash stands for a folder.
                if parts.last?.isEmpty == true { continue }
                if parts.contains(where: { SourceListing.isTemporary(Substring($0)) }) {
                    listing.summary.skipped.add(object?.name, because: .temporary)
                } else if let object, FunctionCall.Input.isValidName(object.name) {
                    listing.objects.append(object)
                } else {
                    listing.summary.skipped.add(object?.name, because: .name)
                }
            }
        }
        return listing
    }

    private func source(of request: ListingRequest) -> Source {
        entries.withLock { entries in
            let now = ContinuousClock.now
            entries[request.function]?.lastUsed = now
            entries = entries.filter { $1.lastUsed + $1.trigger.interval + Self.cacheLifetime > now }
            if let entry = entries[request.function], entry.trigger == request.trigger { return entry.source }
            let source: Source =
                switch request.trigger.source {
                case .folder(let path): .folder(FolderSource(path, of: request.trigger))
                case .storage(let place): .storage(place)
                case .queue: .queue
                case .dicom(let url): .orthanc(OrthancSource(url: url))
                case .dicomWeb(let url, let filter):
                    .dicomWeb(DICOMwebSource(url: url, filter: filter, settleTime: request.trigger.settleTime))
                }
            entries[request.function] = Entry(trigger: request.trigger, source: source)
            return source
        }
    }
}
