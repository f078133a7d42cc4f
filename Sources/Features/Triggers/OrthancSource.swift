import FoundationEssentials
import Functions
import HTTPClient
import JobModel

/// Lists the studies of an Orthanc DICOM server, using each study's image count as its version.
///
/// It does not follow `StableStudy` events, because Orthanc omits the event for a study received just before a restart.
/// It decodes no DICOM tags, and so never reads a patient's name.
actor OrthancSource {
    private struct Study: Decodable {
        var id: String
        var isStable: Bool
        /// The time of the last change in UTC, such as `20261121T090000`.
        var lastUpdate: String

        enum CodingKeys: String, CodingKey { case id = "ID", isStable = "IsStable", lastUpdate = "LastUpdate" }
    }

    private struct Statistics: Decodable {
        var images: Int
        enum CodingKeys: String, CodingKey { case images = "CountInstances" }
    }

    private struct Changes: Decodable {
        var last: Int64
        enum CodingKeys: String, CodingKey { case last = "Last" }
    }

    private static let pageSize = 200
    /// How long a listing is reused while Orthanc reports no change.
    ///
    /// The time is limited because Orthanc does not report deletions.
    private static let reuseLimit = Duration.seconds(300)

    private let url: String
    /// The image counts by study ID, cached because each needs a separate request.
    private var counts: [String: (lastUpdate: String, images: Int)] = [:]
    private var previous: (change: Int64, until: ContinuousClock.Instant, listing: SourceListing)?

    init(url: String) { self.url = url }

    func list(login: [UInt8], through http: any HTTPClient) async throws -> SourceListing {
        let login = login.isEmpty ? nil : String(decoding: login.prefix { $0 != 10 && $0 != 13 }, as: UTF8.self)
        guard let change = try await get(Changes.self, "changes?last", login, http)?.last else { throw notOrthancError }
        if let previous, previous.change == change, previous.until > .now { return previous.listing }
        var listing = SourceListing()
        var seen = Set<String>()
        for first in stride(from: 0, through: SourceListing.entryLimit, by: Self.pageSize) {
            let query = "studies?expand&since=\(first)&limit=\(Self.pageSize)"
            guard let studies = try await get([Study].self, query, login, http) else { throw notOrthancError }
            for study in studies where seen.insert(study.id).inserted {
                try await add(study, to: &listing, login, http)
            }
            guard studies.count < Self.pageSize else { continue }
            counts = counts.filter { seen.contains($0.key) }
            previous = listing.summary.unfinishedCount == 0 ? (change, .now + Self.reuseLimit, listing) : nil
            return listing
        }
        throw ListingError.tooManyEntries
    }

    private func add(
        _ study: Study,
        to listing: inout SourceListing,
        _ login: String?,
        _ http: any HTTPClient
    ) async throws {
        // Validate the ID, because it becomes part of URLs and paths.
        let isID = (1...64).contains(study.id.utf8.count) && study.id.utf8.allSatisfy("0123456789abcdef-".utf8.contains)
        guard isID, let arrived = Self.time(study.lastUpdate) else {
            return listing.summary.skipped.add(study.id, because: .name)
        }
        guard study.isStable else {
            counts[study.id] = nil
            return listing.addUnfinished(settlingIn: nil)
        }
        if counts[study.id]?.lastUpdate != study.lastUpdate {
            // Fetch the study again after counting, because a late image may have arrived meanwhile.
            guard let statistics = try await get(Statistics.self, "studies/\(study.id)/statistics", login, http),
                let again = try await get(Study.self, "studies/\(study.id)", login, http), again.isStable,
                again.lastUpdate == study.lastUpdate
            else { return listing.addUnfinished(settlingIn: nil) }
            counts[study.id] = (study.lastUpdate, statistics.images)
        }
        let version = String(counts[study.id]?.images ?? 0)
        listing.objects.append(SourceObject(name: study.id, version: version, size: .zero, arrivalTime: arrived))
    }

    private static func time(_ text: String) -> Timestamp? {
        let digits = Array(text.utf8)
        guard digits.count >= 15 else { return nil }
        let parts = [0..<4, 4..<6, 6..<8, 9..<11, 11..<13, 13..<15].map { String(decoding: digits[$0], as: UTF8.self) }
        return Timestamp(text: "\(parts[..<3].joined(separator: "-"))T\(parts[3...].joined(separator: ":"))Z")
    }

    private var notOrthancError: ListingError {
        ListingError("\(url) does not answer as Orthanc does; give the address of its REST API, not the DICOM port")
    }

    /// Fetches and decodes a resource, or returns nil on 404, as for a study that was just deleted.
    private func get<Value: Decodable>(
        _ type: Value.Type,
        _ path: String,
        _ login: String?,
        _ http: any HTTPClient
    ) async throws -> Value? {
        var request = HTTPRequest("GET", "\(url)/\(path)")
        request.login = login
        let answer = try await http.send(request)
        if answer.status == 404 { return nil }
        guard answer.isSuccess else {
            let remedy = [401, 403].contains(answer.status) ? "; name a secret with USER:PASSWORD in `login`" : ""
            throw ListingError("Orthanc answered with status \(answer.status)\(remedy)")
        }
        do { return try JSONDecoder().decode(type, from: Data(answer.body)) } catch { throw notOrthancError }
    }
}
