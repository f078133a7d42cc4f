import JobModel

extension JobKey {
    static let start: [JobKey] = [
        JobKey("hold", "`true` or `false`", default: "`false`")
            .help("the job waits for `godwit job release`")
            .extra(
                since: 10,
                ValueFormat(
                    read: { $0.reader.flag($1, path: $2) == true && $0.requireSingleRun($1, $2) ? "true" : nil },
                    write: { _ in .flag(true) }
                )
            ),
        JobKey("notBefore", "a point in time with its offset", default: "none")
            .help("the job does not start earlier")
            .extra(since: 10, .text { $0.startBound($1, $2) }),
        JobKey("notAfter", "a point in time with its offset", default: "none")
            .help(
                "the job fails without starting if its time limit would end after this; without a time limit it "
                    + "runs until then. Unlike a deadline, it does not start the job sooner"
            )
            .extra(since: 10, .text { $0.startBound($1, $2) }),
    ]
}

extension JobSpecificationParser {
    fileprivate mutating func startBound(_ node: DocumentNode, _ path: String) -> String? {
        guard let text = reader.text(node, path: path), requireSingleRun(node, path) else { return nil }
        if let moment = ParsedDateTime(text: text)?.timestamp { return moment.secondsText }
        reader.report(node.position, path, "write a date and time with its offset, such as 2027-12-19 18:00 +01:00")
        return nil
    }

    fileprivate mutating func requireSingleRun(_ node: DocumentNode, _ path: String) -> Bool {
        if job.schedule == nil, !job.type.isDeclarative { return true }
        reader.report(node.position, path, "a schedule, service or function cannot have this key; remove it")
        return false
    }
}
