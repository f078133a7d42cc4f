import Reports
import ControlMessages

/// A document's problems, each with the offending line and a mark below the place.
///
///     job.yaml:7:3: resources.memroy: unknown key; did you mean memory?
///         7 |   memroy: 1GiB
///           |   ^
func documentExcerpt(
    _ problems: [WireDocumentProblem],
    name: String,
    content: [UInt8],
    style: Presentation
) -> String {
    let lines = content.split(separator: 0x0A, omittingEmptySubsequences: false)
    var text = ""
    for problem in problems {
        let path = problem.path.isEmpty ? "" : "\(printable(problem.path)): "
        guard problem.line > 0 else {
            text += style.paint("\(printable(name)):", .strong) + " \(path)\(oneLine(problem.message))\n"
            continue
        }
        let place = "\(printable(name)):\(problem.line):\(max(1, problem.column)):"
        text += style.paint(place, .strong) + " \(path)\(oneLine(problem.message))\n"
        guard Int(problem.line) <= lines.count else { continue }
        // Each tab becomes one space, so that the caret lines up with the offending character.
        let line = printable(String(decoding: lines[Int(problem.line) - 1], as: UTF8.self))
        let number = String(problem.line)
        let margin = max(5, number.count + 1)
        let offset = min(Int(max(1, problem.column)) - 1, line.count)
        let (shown, mark) = window(
            of: line,
            around: offset,
            textWidth: style.width.map { max(20, $0 - margin - 4) } ?? 120
        )
        let padding = String(repeating: " ", count: margin - number.count)
        text += "\(padding)\(style.paint(number, .faint)) | \(shown)\n"
        text += String(repeating: " ", count: margin + 1) + "| " + String(repeating: " ", count: mark)
        text += style.paint("^", .bad) + "\n"
    }
    return text
}

/// Crops a long line around `offset`, and returns the cropped text and the offset's column in it.
private func window(of line: String, around offset: Int, textWidth: Int) -> (String, Int) {
    guard line.count > textWidth else { return (line.trimmedEnd, columns(of: String(line.prefix(offset)))) }
    let start = max(0, min(offset - textWidth / 2, line.count - textWidth))
    let shown = String(line.dropFirst(start).prefix(textWidth))
    return (shown.trimmedEnd, columns(of: String(shown.prefix(offset - start))))
}

extension String {
    fileprivate var trimmedEnd: String { String(reversed().drop { $0 == " " || $0 == "\u{FFFD}" }.reversed()) }
}
