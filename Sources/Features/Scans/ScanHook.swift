import ClusterState
import JobModel
import Jobs
import LinuxSystem
import ResourceSamples

/// Reports the result of a job that has scanned an image; the cluster records a failure if the job ends without one.
struct ScanHook: JobHook {
    private nonisolated static let fileLimit = 256 << 20

    let host: any FileHost

    func applies(to record: JobRecord) -> Bool { record.specification.scansImage }

    func exited(
        _ key: ContainerKey,
        with exit: ContainerExit,
        lastSample: CgroupSample?,
        in context: RunContext
    ) async -> [Command] {
        guard !exit.isInterruption, let record = await context.newestState.job(key.job),
            record.incarnation == key.incarnation, record.state != .stopping,
            let inputs = record.datasets?.inputs, inputs.count == 2
        else { return [] }
        var scan = ImageScan(job: record.id, advisories: inputs[1], time: context.now())
        do {
            let report = try await report(of: key, for: record)
            // osv-scanner fails if it lacks advisories and finds nothing. Its exit code would not tell why.
            guard exit.isSuccess || report.lacksAdvisories else { return [] }
            scan = ImageScan(
                job: scan.job,
                advisories: scan.advisories,
                time: scan.time,
                findings: report.findings,
                problem: report.problem
            )
        } catch {
            if Task.isCancelled || !exit.isSuccess { return [] }
            scan.problem = "Node \(context.node) could not read the report: \("\(error)".prefix(300))"
        }
        return [.dataset(.recordImageScan(scan, of: inputs[0]))]
    }

    private func report(of key: ContainerKey, for job: JobRecord) async throws -> ScanReport {
        let folder = host.nodeFiles.outputFolder(of: key)
        try FileSystem.createFolder(folder, mode: 0o700)
        _ = try await host.extractFiles([ImageScanJob.reportPath, ImageScanJob.messagesPath], of: key, for: job)
        return try await tryOnThread {
            func read(_ path: String) throws -> [UInt8]? {
                let file = "\(folder)/\(path.split(separator: "/").last ?? "")"
                return FileSystem.status(file)?.kind == .file ? try FileSystem.read(file, limit: Self.fileLimit) : nil
            }
            let messages = String(decoding: try read(ImageScanJob.messagesPath) ?? [], as: UTF8.self)
            return ScanReport(try read(ImageScanJob.reportPath), messages: messages)
        }
    }
}
