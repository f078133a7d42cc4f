import JobModel

extension JobKey {
    static let progress: [JobKey] = [
        JobKey("progress.pattern", "a regular expression, or `tqdm`", default: "none")
            .help(#"finds the job's progress in its output, as `epoch (\d+)/(\d+)` or `(\d+)%` does"#)
            .extra(since: 11, .text { $0.progressPattern($1, $2) }),
        JobKey("progress.file", "absolute path", default: "none")
            .help("a file to read instead of the output; without a pattern it contains `3/10`, `30%` or `0.3`")
            .extra(since: 11, .text { $0.containerPath($1, $2) }),
        JobKey("progress.total", "a number above 0", default: "100 with a pattern, else 1")
            .help("the value at the end, for a program that reports a single number")
            .extra(since: 11, .text { $0.progressTotal($1, $2) }),
        .check("progress.check") { $0.checkProgress($1) },
    ]
}

extension JobSpecificationParser {
    fileprivate mutating func progressPattern(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path, expected: "a regular expression in single quotes") else {
            return nil
        }
        do throws(PatternError) { _ = try ProgressFormat(pattern: text) } catch {
            reader.report(node.position, path, error.description)
            return nil
        }
        return text
    }

    fileprivate mutating func progressTotal(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path, expected: "a number") else { return nil }
        if let total = Double(text), total > 0, total.isFinite { return text }
        reader.report(node.position, path, "write a number above 0, such as 5000")
        return nil
    }

    fileprivate mutating func checkProgress(_ mapping: DocumentMapping) {
        if mapping["pattern"] == nil, mapping["file"] == nil {
            reader.report(mapping.position, "progress", "add `pattern` or `file`, as in {pattern: tqdm}")
        }
        if let total = mapping["total"], job.progressFormat?.takesTotal == false {
            reader.report(total.position, "progress.total", "the pattern finds the total; remove this key")
        }
        if job.kind == .iterative {
            reader.report(mapping.position, "progress", "the iterations show the job's progress; remove this key")
        }
    }
}
