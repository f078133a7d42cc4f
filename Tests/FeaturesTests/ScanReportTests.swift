import JobModel
import Testing

@testable import Scans

/// The reports and messages are shortened from those of osv-scanner 2.2.2.
struct ScanReportTests {
    private static let report = Array(
        """
        {"results": [
          {"packages": [{"package": {"name": "foo", "version": "1.0", "ecosystem": "PyPI"},
                         "groups": [{"ids": ["X-1"], "max_severity": "9.8"}, {"ids": ["X-2"], "max_severity": "6.9"}]}]},
          {"packages": [{"package": {"name": "tar", "version": "1", "ecosystem": "Debian:12"}},
                        {"package": {"name": "zlib", "version": "1", "ecosystem": "Debian:12"},
                         "groups": [{"ids": ["D-1"], "max_severity": ""}]},
                        {"package": {"name": "zlib", "version": "1", "ecosystem": "Debian:12"},
                         "groups": [{"ids": ["D-1"], "max_severity": ""}]}]}]}
        """.utf8
    )
    private static let python = "Loaded PyPI local db from /advisories/osv-scanner/PyPI/all.zip\n"
    private static let both = python + "Loaded Debian local db from /advisories/osv-scanner/Debian/all.zip\n"

    @Test func `Each vulnerability of a package counts once, with its rating`() {
        let report = ScanReport(Self.report, messages: Self.both)
        #expect(report.problem == nil)
        #expect(
            report.findings.map { "\($0.advisory) \($0.severity)" } == ["X-1 critical", "X-2 medium", "D-1 unrated"]
        )
    }

    @Test(
        arguments: [
            (report, python, "Debian/all.zip"),
            (report, both + "could not load db for Debian ecosystem: zip: not a valid zip file", "Debian/all.zip"),
            (report, both + "Filtered 2 local/unscannable package/s from the scan.", "unknown distribution"),
            (nil, python + "could not load db for Debian ecosystem: unable to fetch", "Debian/all.zip"),
            (nil, "No package sources found, --help for usage information.", "no packages"),
            (Array("{}".utf8), both, "no packages"), (Array(report.dropLast()), both, "cannot be read"),
        ] as [([UInt8]?, String, String)]
    )
    func `An incomplete scan has a problem`(report: [UInt8]?, messages: String, words: String) {
        #expect(ScanReport(report, messages: messages).problem?.contains(words) == true)
    }
}
