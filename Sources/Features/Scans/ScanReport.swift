import FoundationEssentials
import JobModel

/// What osv-scanner has found, and whether it could check every package.
///
/// When the advisories of an ecosystem are missing or damaged, osv-scanner may succeed and report those packages
/// without findings. Only its messages tell, so an ecosystem counts as checked only if they say that it was loaded.
struct ScanReport {
    private struct Document: Decodable {
        struct Source: Decodable {
            var packages: [Entry]
        }

        struct Entry: Decodable {
            var package: Package
            /// One group for each vulnerability, which several advisories may describe.
            var groups: [Group]?
        }

        struct Package: Decodable {
            var name: String
            var version: String
            var ecosystem: String
        }

        struct Group: Decodable {
            var ids: [String]
            var maxSeverity: String?

            enum CodingKeys: String, CodingKey {
                case ids
                case maxSeverity = "max_severity"
            }
        }

        var results: [Source]?
    }

    private static let loadFailure = "could not load db for "

    private(set) var findings: [ImageScan.Finding] = []
    /// Why the image does not count as scanned.
    private(set) var problem: String?
    let lacksAdvisories: Bool

    /// Reads the JSON report, which is nil if osv-scanner wrote none.
    init(_ report: [UInt8]?, messages: String) {
        let document = report.flatMap { try? JSONDecoder().decode(Document.self, from: Data($0)) }
        let entries = document?.results?.flatMap(\.packages) ?? []
        var seen = Set<[String]>()
        for entry in entries {
            // Debian's binary packages are reported under the name of their common source.
            let package = "\(entry.package.name) \(entry.package.version)"
            for group in entry.groups ?? [] where seen.insert([package] + group.ids).inserted {
                findings.append(.init(group.ids.first ?? "", in: package, severity: Self.severity(group.maxSeverity)))
            }
        }
        let lines = messages.split(separator: "\n")
        let ecosystems = Set(entries.map { String($0.package.ecosystem.prefix { $0 != ":" }) })
        let failed = lines.compactMap { line in
            line.hasPrefix(Self.loadFailure)
                ? line.dropFirst(Self.loadFailure.count).split(separator: " ecosystem").first.map(String.init) : nil
        }
        let unchecked = ecosystems.filter { name in !lines.contains { $0.hasPrefix("Loaded \(name) local db") } }
            .union(failed)
        lacksAdvisories = !unchecked.isEmpty
        if report != nil, document == nil {
            problem = "The report of osv-scanner cannot be read; an administrator must check its version."
        } else if !unchecked.isEmpty {
            let files = unchecked.sorted().map { "\($0)/all.zip" }.joined(separator: ", ")
            problem = "The advisories lack a readable \(files), which an administrator can add."
        } else if lines.contains(where: { $0.hasPrefix("Filtered ") && $0.contains("unscannable") }) {
            problem = "It has packages without a version or of an unknown distribution, which cannot be checked."
        } else if entries.isEmpty {
            problem = "osv-scanner recognizes no packages in it."
        }
    }

    /// The rating of a CVSS score.
    private static func severity(_ score: String?) -> ImageScan.Severity {
        guard let score = score.flatMap(Double.init) else { return .unrated }
        return score >= 9 ? .critical : score >= 7 ? .high : score >= 4 ? .medium : .low
    }
}
