import JobModel

/// Makes a job's message, which quotes what its user wrote, safe for mail and chat programs.
enum NotificationText {
    /// A line of a mail has at most 998 bytes (RFC 5322).
    private static let byteLimit = 990

    /// One line, with control characters escaped as for a terminal.
    static func line(_ text: String) -> String {
        var result = ""
        for scalar in text.unicodeScalars {
            let piece = scalar == "\n" ? "\\n" : scalar == "\t" ? " " : escapingControls(String(scalar))
            guard result.utf8.count + piece.utf8.count <= byteLimit else { return result + "..." }
            result += piece
        }
        return result
    }

    /// Such a line that mentions nobody and hides no link behind other words.
    ///
    /// Slack and Google Chat write both in `<>`; Mattermost, Rocket.Chat and Discord write `@all` and `[words](url)`,
    /// which a zero-width space breaks.
    static func forChat(_ text: String) -> String {
        let harmless: [Unicode.Scalar: String] = ["&": "&amp;", "<": "&lt;", ">": "&gt;", "@": "@\u{200B}"]
        var result = ""
        for scalar in line(text).unicodeScalars {
            if scalar == "(", result.unicodeScalars.last == "]" { result += "\u{200B}" }
            result += harmless[scalar] ?? String(scalar)
        }
        return result
    }
}
