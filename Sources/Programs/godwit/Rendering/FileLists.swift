import ControlMessages
import Reports

extension Presentation {
    /// The entries of a volume or, without times, of a dataset.
    func files(_ reply: WireFileListReply) -> [String] {
        guard !reply.entries.isEmpty else { return ["no files"] }
        let hasTimes = reply.version == 0
        let rows: [[String]] = reply.entries.map { entry in
            let size = ["file", "executable"].contains(entry.kind) ? bytes(UInt64(clamping: entry.sizeBytes)) : ""
            let path = printable(entry.kind == "link" ? "\(entry.path) -> \(entry.target)" : entry.path)
            return [entry.kind, size] + (hasTimes ? [timeText(entry.modifiedUnixSeconds)] : []) + [path]
        }
        return table(["KIND", "SIZE"] + (hasTimes ? ["MODIFIED"] : []) + ["PATH"], rows)
    }
}
