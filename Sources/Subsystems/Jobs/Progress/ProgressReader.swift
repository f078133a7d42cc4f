import ClusterState
import Containers
import Glibc
import JobModel
import LinuxSystem

/// Reads one container's progress from its log and files, with a bounded amount of work for each reading.
struct ProgressReader: Sendable {
    private static let fileTailBytes = 64 << 10

    private let format: ProgressFormat
    private let paths: [String]
    private var position = LogPosition.beginning
    /// A scanner for each log stream; empty if the job reports its progress in a file instead.
    private var scanners: [LogLine.Stream: ProgressScanner] = [:]
    /// The streams that had new output at the previous reading.
    private var activeStreams: Set<LogLine.Stream> = []
    /// A hash of what was last read from each file, so that an unchanged file is not searched again.
    private var fileHashes: [String: Int] = [:]

    /// The newest fraction that was found.
    private(set) var fraction: Double?
    /// Why a file could not be read, other than that it does not exist yet.
    private(set) var problem: String?

    /// Nil for a job without the key `progress`.
    init?(_ record: JobRecord) {
        let job = record.specification
        guard let format = job.progressFormat else { return nil }
        self.format = format
        // Output that is redirected to a file, as in a batch script, never reaches the log, so read those files too.
        let redirected = [job.container.logFile, job.extraKeys["stdout"]?.text, job.extraKeys["stderr"]?.text]
        let files: [String] = job.progressFile.map { [$0] } ?? redirected.compactMap { $0 }
        paths = Set(files).sorted().map(record.fillingNumbers(in:))
        if job.progressFile == nil {
            scanners = [.standardOutput: ProgressScanner(format), .standardError: ProgressScanner(format)]
        }
    }

    /// Scans new output and changed files for progress, blocking for as long as a file's mount hangs.
    mutating func read(_ key: ContainerKey, on host: any ProgressHost) {
        if !scanners.isEmpty {
            let lines = host.newestOutput(of: key, after: &position)
            for stream in [LogLine.Stream.standardError, .standardOutput] { scan(stream, in: lines) }
        }
        for path in paths {
            do {
                if let bytes = try host.tail(of: path, in: key, limit: Self.fileTailBytes) { scan(bytes, of: path) }
            } catch let error as SystemError {
                // EAGAIN is transient: the kernel returns it after a concurrent rename, and while the file has an fcntl
                // lease.
                guard !error.isAbsent, error.code != EAGAIN else { continue }
                problem = error.code == ESPIPE ? "it is not a regular file" : error.reason
            } catch { problem = "\(error)" }
        }
    }

    private mutating func scan(_ stream: LogLine.Stream, in lines: [LogLine]) {
        var bytes: [UInt8] = []
        for line in lines where line.stream == stream {
            bytes += line.bytes
            if !line.isPartial { bytes.append(UInt8(ascii: "\n")) }
        }
        var found: Double?
        if !bytes.isEmpty {
            activeStreams.insert(stream)
            found = scanners[stream]?.scan(bytes)
        } else if activeStreams.remove(stream) != nil {
            found = scanners[stream]?.unfinishedFraction
        }
        if let found { fraction = found }
    }

    private mutating func scan(_ bytes: [UInt8], of path: String) {
        let hash = bytes.hashValue
        guard fileHashes.updateValue(hash, forKey: path) != hash else { return }
        // Only the tail of a long file is read, so drop its first line, which may be incomplete.
        let text = bytes.count < Self.fileTailBytes ? bytes : Array(bytes.drop { !ProgressScanner.endsLine($0) })
        var scanner = ProgressScanner(format)
        let finished = scanner.scan(text)
        if let found = scanner.unfinishedFraction ?? finished { fraction = found }
    }
}
