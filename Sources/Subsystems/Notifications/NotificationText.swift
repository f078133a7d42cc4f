import JobModel

/// Makes a job's status message, which may contain user-supplied text, safe for mail and chat programs.
enum NotificationText {
    /// A line of a mail has at most 998 bytes (RFC 5322).
    private static let byteLimit = 990

    /// Converts text to one line of limited length, with control characters escaped.
    static func line(_ text: String) -> String {
        var result = ""
        for scalar in text.unicodeScalars {
            let piece = scalar == "\n" ? "\\n" : scalar == "\t" ? " " : escapingControls(String(scalar))
            guard result.utf8.count + piece.utf8.count <= byteLimit else { return result + "..." }
            result += piece
        }
        return result
    }

    /// Converts text to one line in which chat mentions and disguised links are disabled.
    ///
    /// Slack and Google Chat put both in `<>`, which is escaped. Mattermost, Rocket.Chat and Discord use `@all` and
    /// `[words](url)`, which are broken up with a zero-width space.
    static func forChat(_ text: String) -> String {
        let escapes: [Unicode.Scalar: String] = ["&": "&amp;", "<": "&lt;", ">": "&gt;", "@": "@\u{200B}"]
        var result = ""
        for scalar in line(text).unicodeScalars {
            if scalar == "(", result.unicodeScalars.last == "]" { result += "\u{200B}" }
            result += escapes[scalar] ?? String(scalar)
        }
        return result
    }
}
