package import ClusterModel

/// The job that scans an image with osv-scanner.
package enum ImageScanJob {
    /// Where the job leaves osv-scanner's JSON report.
    package static let reportPath = "/tmp/report.json"
    /// Where the job leaves osv-scanner's messages.
    package static let messagesPath = "/tmp/messages"

    /// How long a scan may wait and run, and so the longest that other jobs wait for it.
    private static let lifetime = Duration.seconds(6 * 3600)

    // osv-scanner reads only Docker's archives. It exits with 1 for findings, and with 128 if it sees no packages.
    private static let script = """
        export HOME=/tmp TMPDIR=/tmp OSV_SCANNER_LOCAL_DB_CACHE_DIRECTORY=/advisories
        skopeo --insecure-policy --tmpdir /tmp copy --quiet oci:/image docker-archive:/tmp/image.tar || exit
        osv-scanner scan image --offline --all-packages --all-vulns --format json --output \(reportPath) \
        --archive /tmp/image.tar >\(messagesPath) 2>&1
        status=$?
        cat \(messagesPath) >&2
        case $status in 0 | 1) cat \(reportPath) ;; 128) ;; *) exit $status ;; esac
        """

    /// The specification of a scan; `id` makes its name unique.
    package static func specification(
        of image: DatasetVersionID,
        advisories: DatasetVersionID,
        id: JobID,
        at time: Timestamp
    ) -> JobSpecification {
        let name = image.name.rawValue.split(separator: "~").last?.prefix(32) ?? ""
        var job = JobSpecification(
            name: "scan-\(name)-\(image.number)-\(id.rawValue.prefix(6))",
            kind: .batch,
            image: .nodePrograms(["cat", "osv-scanner", "sh", "skopeo"])
        )
        job.scansImage = true
        job.command = ["sh", "-c", script]
        job.datasets = [
            DatasetUse(DatasetReference(image.name, image.number), target: "/image"),
            DatasetUse(DatasetReference(advisories.name, advisories.number), target: "/advisories/osv-scanner"),
        ]
        // osv-scanner keeps all advisories of an ecosystem in memory.
        job.resources.memory = .bytes(512 << 20)
        job.resources.maxMemory = .bytes(16 << 30)
        job.checkpoint.recovery = .restart
        job.extraKeys[JobSpecification.StartKey.notAfter.rawValue] = ExtraKey(
            (time + lifetime).secondsText,
            version: 10,
            isPrivate: false
        )
        return job
    }
}
