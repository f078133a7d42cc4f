import ClusterModel

/// A parse error from libyaml.
struct YAMLParseError: Error {
    var problem: String
    var position = SourcePosition.start
    /// Whether the cause is a character that YAML does not allow anywhere.
    var isInvalidCharacter = false
    /// The construct that the parser was reading, and its start position.
    var context: (text: String, place: SourcePosition)?

    /// The error's usual cause, with the remedy.
    func explanation(in text: String) -> String {
        if isInvalidCharacter { return "\(problem); remove the character" }
        let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        let line = position.line <= lines.count ? lines[position.line - 1] : ""
        if line.hasPrefix("```") {
            return "the lines with ``` belong to the page that this was copied from; remove them"
        }
        if text.hasPrefix("//") {
            return "line 1 begins with //, which does not start a comment in JSON or YAML; remove it"
        }
        if YAMLDocument.isJSON(text),
            let comment = lines.prefix(position.line).firstIndex(where: { $0.drop { $0 == " " }.hasPrefix("//") })
        {
            return "line \(comment + 1) begins with //; comments begin with #"
        }
        if line.prefix(while: { $0 == " " || $0 == "\t" }).contains("\t")
            || problem.contains("cannot start any token") && line.contains("\t")
        {
            return "there is a tab here, and YAML is indented with spaces; replace it by spaces"
        }
        if [": */", ": * ", ": @"].contains(where: { line.contains($0) }), context?.place.line == position.line,
            context?.text.contains("scanning") == true
        {
            return "a text that begins with * or @ needs quotes, as in schedule: \"*/5 * * * *\""
        }
        let around = Array(line.dropFirst(max(0, position.column - 2)).prefix(3))
        if around.count == 3, around[0].isLetter || around[0].isNumber, around[1] == "[", around[2].isNumber {
            return "within brackets the name of a task needs quotes, as in [\"sweep[17]\"]"
        }
        if problem.contains("mapping values are not allowed") {
            return "a colon is not expected here; put a text with a colon into quotes, and check the indentation"
        }
        if problem.contains("did not find expected key") || problem.contains("expected <block end>") {
            return "the indentation does not fit the lines above; keys of one mapping begin in the same column"
        }
        if problem.contains("did not find expected ',' or") {
            let opened = context.map { " (opened in line \($0.place.line), column \($0.place.column))" } ?? ""
            return "a bracket\(opened) is not closed, or a comma is missing before this"
        }
        if problem.contains("another document") {
            return "a second document begins here; only one is allowed, so remove everything from --- on"
        }
        if problem.contains("unexpected end of stream"), context?.text.contains("quoted scalar") == true {
            return "the quotes opened in line \(context?.place.line ?? 1) are not closed; close them"
        }
        let within = context.map { " \($0.text) that begins in line \($0.place.line), column \($0.place.column)" } ?? ""
        return "this is not YAML: \(problem)\(within)"
    }
}
