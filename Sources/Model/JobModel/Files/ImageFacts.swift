package import ClusterModel

/// What the cluster knows about the image in a version of a dataset.
package struct ImageFacts: Sendable, Codable, Equatable {
    /// What a build job recorded with its image.
    package struct Build: Sendable, Codable, Equatable {
        /// The client's digest of the build's inputs, by which it skips an equal build.
        package var key: String?
        /// The git commit that was built.
        package var commit: String?

        package init(key: String? = nil, commit: String? = nil) {
            self.key = key
            self.commit = commit
        }
    }

    /// The digest of the image's manifest, as `sha256:HEX`.
    package var digest: String
    /// Set if a build job made the image.
    package var build: Build?
    /// The last scan; nil if none has ended.
    package var scan: ImageScan?

    package init(digest: String, build: Build? = nil) {
        self.digest = digest
        self.build = build
    }
}

/// The result of comparing an image's packages with security advisories.
package struct ImageScan: Sendable, Codable, Equatable {
    /// The qualitative rating of CVSS, in ascending order.
    package enum Severity: String, Sendable, Codable, CaseIterable, Comparable {
        /// The advisory has no rating.
        case unrated
        case low, medium, high, critical

        private var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }

        package static func < (left: Self, right: Self) -> Bool { left.rank < right.rank }
    }

    /// One vulnerability of one package.
    package struct Finding: Sendable, Codable, Equatable {
        /// The ID of the advisory.
        package var advisory: String
        /// The package's name and version.
        package var package: String
        package var severity: Severity

        package init(_ advisory: String, in package: String, severity: Severity) {
            self.advisory = advisory
            self.package = package
            self.severity = severity
        }
    }

    /// The maximum number of findings that are stored; the log of the scan's job has all.
    package static let findingLimit = 10

    /// The job that made the scan; nil if none could be submitted.
    package var job: JobID?
    package var advisories: DatasetVersionID
    package var time: Timestamp
    /// A sentence that says why the scan failed or is incomplete, in which case the image counts as not scanned.
    package var problem: String?
    /// The number of findings for each severity's name.
    package private(set) var counts: [String: Int] = [:]
    /// The most severe findings, worst first.
    package private(set) var worst: [Finding] = []

    package init(
        job: JobID?,
        advisories: DatasetVersionID,
        time: Timestamp,
        findings: [Finding] = [],
        problem: String? = nil
    ) {
        self.job = job
        self.advisories = advisories
        self.time = time
        self.problem = problem.map { String($0.prefix(400)) }
        for finding in findings { counts[finding.severity.rawValue, default: 0] += 1 }
        worst = findings.sorted { ($1.severity, $0.advisory, $0.package) < ($0.severity, $1.advisory, $1.package) }
            .prefix(Self.findingLimit)
            .map { Finding(String($0.advisory.prefix(60)), in: String($0.package.prefix(100)), severity: $0.severity) }
    }
}
