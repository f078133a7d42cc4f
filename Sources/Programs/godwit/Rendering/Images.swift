import ControlMessages
import JobModel
import Reports

extension Presentation {
    /// The table of `image list`.
    func imageTable(_ reply: WireImageListReply) -> [String] {
        guard !reply.images.isEmpty else { return ["no images; 'godwit image build' makes one"] }
        let titles = ["IMAGE", "DIGEST", "SIZE", "CREATED", "ORIGIN", "SCAN"]
        var table = Table(columns: titles.map { Table.Column(title: $0, isRightAligned: $0 == "SIZE") })
        table.rows = reply.images.map { version in
            let image = version.image
            let scan = summary(of: image.scan)
            return [
                .init(version.id + (version.state == "valid" ? "" : " (\(version.state))"), .strong),
                .init(String(image.digest.trimmingPrefix("sha256:").prefix(12))), .init(bytes(version.sizeBytes)),
                .init(timeText(version.createdUnixSeconds)),
                .init(image.commit.isEmpty ? origin(of: version) : "commit \(image.commit.prefix(12))"),
                .init(scan.text, scan.tone),
            ]
        }
        return table.lines(self) + (reply.truncated ? ["the list is too long; name an image or a version"] : [])
    }

    /// The output of `image show` and `image scan`.
    func imageDetails(_ version: WireDatasetVersion) -> [String] {
        let image = version.image
        let scan = image.scan
        var fields = FieldList()
        fields.add("note", version.message, .bad)
        fields.add("use it as", JobSpecification.ImageSource.datasetPrefix + version.id)
        fields.add("digest", image.digest)
        fields.add("size", bytes(version.sizeBytes))
        fields.add("owner", version.owner)
        fields.add("created", "\(absoluteTime(version.createdUnixSeconds)) by \(version.creator)")
        fields.add("origin", origin(of: version) + (version.job.isEmpty ? "" : ", job \(version.job)"))
        fields.add("from", version.inputs.joined(separator: ", "))
        fields.add("commit", image.commit)
        fields.add("build key", image.buildKey)
        fields.add("sites", version.sites.joined(separator: ", "))
        fields.add("scan", summary(of: scan).text, summary(of: scan).tone)
        fields.add("reason", scan.problem, .warning)
        if !scan.advisories.isEmpty {
            fields.add("advisories", "\(scan.advisories), at \(absoluteTime(scan.endedUnixSeconds))")
        }
        if !scan.job.isEmpty { fields.add("report", "godwit job logs \(scan.job)") }
        let head = [paint(printable(version.id), .strong)] + fields.lines(self)
        guard !scan.worst.isEmpty else { return head }
        var table = Table(columns: ["SEVERITY", "ADVISORY", "PACKAGE"].map { Table.Column(title: $0) })
        table.rows = scan.worst.map { [.init($0.severity), .init($0.advisory), .init($0.packageName)] }
        let others = scan.counts.values.reduce(0) { $0 + Int($1) } - scan.worst.count
        return head + [""] + table.lines(self) + (others > 0 ? ["the report has \(others) more"] : [])
    }

    private func origin(of version: WireDatasetVersion) -> String {
        version.image.built ? "built" : version.job.isEmpty ? "uploaded" : "job output"
    }

    private func summary(of scan: WireImageScan) -> (text: String, tone: Tone) {
        let counts = ImageScan.Severity.allCases.reversed().compactMap { severity in
            scan.counts[severity.rawValue].map { "\($0) \(severity)" }
        }
        let age = scan.outdated ? " (old advisories)" : ""
        return switch scan.state {
        case "clean": ("no findings" + age, scan.outdated ? .warning : .plain)
        case "vulnerable": (counts.joined(separator: ", ") + age, .bad)
        default: ("not scanned", .warning)
        }
    }
}
