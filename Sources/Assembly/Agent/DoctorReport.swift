import JobModel

/// Formats the output of `godwitd doctor` as text or JSON.
enum DoctorReport {
    /// Formats one capability per line.
    ///
    /// A missing capability is marked with the text `required` or `optional`, and is followed by its consequence and
    /// remedy.
    static func rows(_ reports: [PrerequisiteReport], required: String, optional: String) -> String {
        let width = reports.map(\.name.count).max() ?? 0
        var text = ""
        for report in reports {
            let mark = report.isPresent ? "ok     " : report.isRequired ? required : optional
            let name = report.name + String(repeating: " ", count: width - report.name.count)
            text += "\(mark)  \(name)  \(report.detail)\n"
            guard !report.isPresent else { continue }
            let indent = String(repeating: " ", count: 9)
            if !report.cost.isEmpty { text += "\(indent)costs: \(report.cost)\n" }
            if !report.remedy.isEmpty { text += "\(indent)remedy: \(report.remedy)\n" }
        }
        return text
    }

    /// The rows and their summary.
    static func table(_ reports: [PrerequisiteReport]) -> String {
        var text = rows(reports, required: "MISSING", optional: "missing")
        let missing = reports.filter { !$0.isPresent }
        let required = missing.filter(\.isRequired).count
        text += "\n\(reports.count - missing.count) of \(reports.count) capabilities are available"
        text += required > 0 ? "; \(required) that containers need are missing.\n" : "; containers can run here.\n"
        return text
    }

    /// One JSON array of objects.
    static func json(_ reports: [PrerequisiteReport]) -> String {
        let objects = reports.map { report in
            "{\"name\":\(jsonString(report.name)),\"isPresent\":\(report.isPresent),\"isRequired\":\(report.isRequired),"
                + "\"detail\":\(jsonString(report.detail)),\"cost\":\(jsonString(report.cost)),\"remedy\":\(jsonString(report.remedy))}"
        }
        return "[\(objects.joined(separator: ",\n "))]\n"
    }
}
