/// Redraws a few lines in place on a terminal.
struct LiveScreen {
    /// The number of lines in the frame on screen.
    private var drawnLines = 0
    private let height: Int

    /// Shows the cursor again, which `redraw` hides.
    static let showCursor = "\u{1B}[?25h"

    init(height: Int) { self.height = max(4, height) }

    /// Returns the terminal output that overwrites the previous frame; lines must fit the terminal's width.
    mutating func redraw(_ lines: [String]) -> TerminalOutput {
        // A frame taller than the terminal would scroll, and the cursor could not return to its top.
        var shown = lines
        if shown.count > height - 1 { shown = Array(shown.prefix(height - 2)) + ["  ..."] }
        // Synchronized update (mode 2026): terminals that support it never show a partial frame.
        var drawing = TerminalOutput()
        drawing.add("\u{1B}[?2026h\u{1B}[?25l")
        if drawnLines > 0 { drawing.add("\u{1B}[", "\(drawnLines)", "A\r") }
        for line in shown { drawing.add("", line, "\u{1B}[K\n") }
        drawing.add("\u{1B}[J\u{1B}[?2026l")
        drawnLines = shown.count
        return drawing
    }
}
