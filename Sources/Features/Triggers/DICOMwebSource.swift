import FoundationEssentials
import Functions
import HTTPClient
import JobModel

/// Lists the studies of a DICOMweb service (QIDO-RS), using each study's image count as its version.
///
/// DICOMweb does not say whether a study is complete, so a study counts once that number has stopped changing. Only
/// the study's UID and the number are decoded.
actor DICOMwebSource {
    private struct Study: Decodable, Equatable {
        var uid: Attribute?
        var imageCount: Attribute?

        enum CodingKeys: String, CodingKey { case uid = "0020000D", imageCount = "00201208" }
    }

    /// The first value of an attribute; servers write integers as numbers or as strings.
    private struct Attribute: Decodable, Equatable {
        var text: String?

        enum CodingKeys: String, CodingKey { case values = "Value" }

        init(from decoder: any Decoder) throws {
            let container = try decoder.container(keyedBy: CodingKeys.self)
            let number = (try? container.decode([Int].self, forKey: .values))?.first
            text = number.map { String($0) } ?? (try? container.decode([String].self, forKey: .values))?.first
        }
    }

    private struct Observation {
        var imageCount: Int
        var since = ContinuousClock.now
        /// When the study was first listed as complete.
        var completedAt: Timestamp?
    }

    private static let pageSize = 200
    /// Studies have no time of arrival, so a trigger that skips the existing ones must remember each of them.
    private static let studyLimit = FunctionService.skippedLimit
    private static let uidLengths = 1...64

    private let url: String
    private let filter: String
    private let settleTime: Duration
    private var observations: [String: Observation] = [:]

    init(url: String, filter: String, settleTime: Duration) {
        self.url = url
        self.filter = filter
        self.settleTime = settleTime
    }

    func list(login: [UInt8], through http: any HTTPClient) async throws -> SourceListing {
        let began = ContinuousClock.now
        var listing = SourceListing()
        var current: [String: Observation] = [:]
        for study in try await search(login, http) {
            // Validate the UID, because it becomes part of URLs and paths.
            guard let uid = study.uid?.text, Self.uidLengths.contains(uid.utf8.count), uid.first != ".",
                uid.utf8.allSatisfy("0123456789.".utf8.contains)
            else {
                listing.summary.skipped.add(study.uid?.text, because: .name)
                continue
            }
            guard let count = study.imageCount?.text.flatMap({ Int($0.filter { $0 != " " }) }) else {
                throw ListingError("the server does not return NumberOfStudyRelatedInstances; enable it there")
            }
            guard current[uid] == nil else { continue }
            var seen = observations[uid].flatMap { $0.imageCount == count ? $0 : nil } ?? Observation(imageCount: count)
            let remaining = settleTime - max(.zero, seen.since.duration(to: began))
            if count > 0, remaining <= .zero {
                let arrived = seen.completedAt ?? Timestamp(seconds: Date.now.timeIntervalSince1970)
                seen.completedAt = arrived
                listing.objects.append(SourceObject(name: uid, version: "\(count)", size: .zero, arrivalTime: arrived))
            } else {
                listing.addUnfinished(settlingIn: count > 0 ? remaining : nil)
            }
            current[uid] = seen
        }
        observations = current
        return listing
    }

    /// Reads pages until one is empty, because a server may return fewer studies than requested.
    private func search(_ login: [UInt8], _ http: any HTTPClient) async throws -> [Study] {
        var studies: [Study] = []
        var previous: [Study] = []
        while studies.count <= Self.studyLimit {
            let page = try await page(from: studies.count, login, http)
            if page.isEmpty { return studies }
            guard page != previous else { throw ListingError("the server repeats a page; it must support `offset`") }
            studies += page
            previous = page
        }
        throw ListingError(
            "the server has more than \(Self.studyLimit) studies; select fewer in the URL, as in ?StudyDate=20270101-"
        )
    }

    private func page(from offset: Int, _ login: [UInt8], _ http: any HTTPClient) async throws -> [Study] {
        let query = "includefield=\(Study.CodingKeys.imageCount.rawValue)&limit=\(Self.pageSize)&offset=\(offset)"
        var request = HTTPRequest("GET", "\(url)/studies?\(query)\(filter.isEmpty ? "" : "&")\(filter)")
        request.headers["Accept"] = "application/dicom+json"
        request.login = login.isEmpty ? nil : String(decoding: login.prefix { $0 != 10 && $0 != 13 }, as: UTF8.self)
        let answer = try await http.send(request)
        if answer.status == 204 { return [] }
        if answer.isSuccess, let studies = try? JSONDecoder().decode([Study].self, from: Data(answer.body)) {
            return studies
        }
        let remedy =
            switch answer.status {
            case 401, 403: "name a secret with USER:PASSWORD in `login`"
            case 500...: "see the server's log"
            default: "give the DICOMweb URL without /studies, such as http://pacs:8042/dicom-web"
            }
        throw ListingError("\(url) answered with status \(answer.status) and no list of studies; \(remedy)")
    }
}
