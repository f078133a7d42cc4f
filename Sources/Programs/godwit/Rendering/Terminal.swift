import Reports
import JobModel

/// Filters the control sequences that reach a terminal.
enum Terminal {
    /// The program's own escape sequences; none of them can hide text, move the cursor or query the terminal.
    private static let ownSequences = Presentation.Tone.allCases.map(\.sequence) + [LiveScreen.showCursor]

    /// Escapes all control characters in the text, except those in `ownSequences`.
    static func sanitized(_ text: String) -> String {
        RawText.isEnabled ? text : escapingControls(text, keeping: ownSequences)
    }
}

/// Output that may move the cursor.
///
/// Its control sequences must be string literals, and all other text is escaped.
struct TerminalOutput {
    private(set) var text = ""

    /// Overwrites the cursor's current line.
    static func line(_ text: String) -> TerminalOutput {
        var drawing = TerminalOutput()
        drawing.add("\r", text, "\u{1B}[K")
        return drawing
    }

    /// Adds text between two control sequences.
    mutating func add(_ before: StaticString, _ text: String = "", _ after: StaticString = "") {
        self.text += "\(before)\(Terminal.sanitized(text))\(after)"
    }
}

extension Presentation.Tone {
    /// The ANSI escape sequence that selects this tone.
    var sequence: String {
        let code =
            switch self {
            case .plain: "0"
            case .strong: "1"
            case .faint: "2"
            case .good: "32"
            case .notice: "36"
            case .warning: "33"
            case .bad: "31"
            }
        return "\u{1B}[\(code)m"
    }
}

extension Presentation {
    /// Wraps the text in the ANSI colour codes for `tone`, if colours are enabled.
    func paint(_ text: String, _ tone: Tone) -> String {
        guard usesColor, tone != .plain, !text.isEmpty else { return text }
        return tone.sequence + text + Tone.plain.sequence
    }

    /// Renders a progress bar that is `width` columns wide and filled up to `fraction`.
    func bar(_ fraction: Double, width: Int) -> String {
        let part = fraction.isFinite ? min(max(fraction, 0), 1) : 0
        guard usesUnicode else {
            let full = Int((part * Double(width)).rounded())
            return "[" + String(repeating: "#", count: full) + String(repeating: ".", count: width - full) + "]"
        }
        let eighths = Int((part * Double(width) * 8).rounded())
        let partial = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"][eighths % 8]
        let used = eighths / 8 + (partial.isEmpty ? 0 : 1)
        return String(repeating: "█", count: eighths / 8) + partial + String(repeating: "░", count: width - used)
    }

    /// A line of small columns, one for each value, scaled to `highest`; empty without Unicode.
    func sparkline(_ values: some Sequence<Double>, highest: Double) -> String {
        guard usesUnicode, highest > 0 else { return "" }
        let steps = Array("▁▂▃▄▅▆▇█")
        return String(values.map { steps[min(7, max(0, Int(($0 / highest * 7.999).rounded(.down))))] })
    }
}
