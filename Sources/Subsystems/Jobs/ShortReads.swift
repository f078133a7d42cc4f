import JobModel

/// Recognizes commands that silently copy less when a freeze shortens a read from a device or pipe.
enum ShortReads {
    /// A warning if the job's command or script has such a call of `dd`.
    static func warning(for job: JobSpecification) -> String? {
        let script = (job.command + job.arguments).joined(separator: " ")
        guard script.contains("count="),
            script.split(whereSeparator: { "\n;|&".contains($0) }).contains(where: isAffected)
        else { return nil }
        return "\(job.name) runs `dd` with `count`, which can copy less if the job is paused, checkpointed or "
            + "migrated, so give it the option `iflag=fullblock`"
    }

    private static func isAffected(_ command: Substring) -> Bool {
        let words = command.split(whereSeparator: \.isWhitespace).drop { $0 != "dd" && !$0.hasSuffix("/dd") }
        let readsFile = words.contains { $0.hasPrefix("if=") && !$0.hasPrefix("if=/dev/") }
        let hasCount = words.contains { $0.hasPrefix("count=") }
        return hasCount && !readsFile && !command.contains("fullblock")
    }
}
