import JobModel

/// What may reach a terminal.
enum Terminal {
    /// Whether the user said `--raw`.
    @TaskLocal static var isRaw = false

    /// What the program puts into its own text; none of it can hide, move or ask anything.
    private static let ownSequences = Presentation.Tone.allCases.map(\.sequence) + [LiveScreen.restoration]

    /// The text with all other control characters escaped.
    static func harmless(_ text: String) -> String { isRaw ? text : escapingControls(text, keeping: ownSequences) }
}

/// Text that moves the cursor: its control sequences are literals of the source, all else is made harmless.
struct Drawing {
    private(set) var text = ""

    /// Takes the place of the line in which the cursor stands.
    static func line(_ text: String) -> Drawing {
        var drawing = Drawing()
        drawing.add("\r", text, "\u{1B}[K")
        return drawing
    }

    /// Adds text between two control sequences.
    mutating func add(_ before: StaticString, _ text: String = "", _ after: StaticString = "") {
        self.text += "\(before)\(Terminal.harmless(text))\(after)"
    }
}
