import Reports
import JobFile
import JobModel

extension Presentation {
    /// The job file reference that `godwit help job-file` prints.
    func jobFileHelp() -> [String] {
        let width = min(width ?? 100, 100)
        func indented(_ text: String, _ indent: Int) -> [String] {
            wrapped(text.filter { $0 != "`" }, to: width - indent).map { String(repeating: " ", count: indent) + $0 }
        }
        var lines = indented(
            "A job file describes a job in YAML or JSON. Only a name and an image are required; this example "
                + "also has a deadline:",
            0
        )
        lines += [""] + JobKey.example.split(separator: "\n").map { "  \($0)" } + [""]
        lines += indented(
            "`godwit job plan FILE` checks a file and reports whether its deadline can be met, without "
                + "submitting it. See using/jobs.md in the manual.",
            0
        )
        lines += ["", paint("VALUE FORMATS", .strong)]
        for (kind, spellings) in JobKey.valueSyntaxHelp { lines += indented("\(kind): \(spellings)", 2) }
        func addSection(_ title: String, summary: String, keys: [JobKey]) {
            lines += ["", paint(title.uppercased(), .strong)]
            if !summary.isEmpty { lines += indented(summary, 2) }
            for key in keys {
                let defaultText = key.defaultText.isEmpty ? "" : "; default: \(key.defaultText)"
                let name = "  \(key.path)  "
                let rest = indented("\(key.value)\(defaultText)", key.path.count + 4)
                lines.append(paint(name, .strong) + (rest.first ?? "").drop { $0 == " " })
                lines +=
                    rest.dropFirst() + indented(key.helpText.prefix(1).uppercased() + key.helpText.dropFirst() + ".", 6)
            }
        }
        for topic in JobKey.Topic.allCases {
            addSection(topic.rawValue, summary: topic.summary, keys: topic.keys)
            if topic == .service { addSection("Stacks", summary: JobKey.stackSummary, keys: JobKey.stack) }
        }
        return lines
    }
}
