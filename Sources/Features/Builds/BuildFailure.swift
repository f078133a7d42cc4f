import ClusterModel

/// Describes a failed build by the end of its log.
struct BuildFailure {
    private static let lineCount = 8
    private static let lineLimit = 240
    /// A shorter value is no secret, and hiding it would garble the text.
    private static let shortestSecret = 4

    private var step: String?
    private var lastLines: [String] = []

    /// `secrets` are replaced, because more people can see a job's message than its log.
    init(log: [String], hiding secrets: [String]) {
        let hidden = secrets.flatMap { $0.split(whereSeparator: \.isNewline) }
            .filter { $0.utf8.count >= Self.shortestSecret }.sorted { $0.count > $1.count }
        func shown(_ line: String) -> String {
            let text = hidden.reduce(line) { $0.replacing($1, with: "***") }.replacing(/\e\[[0-9;]*[A-Za-z]/, with: "")
            let last = text.unicodeScalars.split(separator: "\r").last ?? text.unicodeScalars[...]
            return escapingControls(String(last.prefix(Self.lineLimit)))
        }
        let start = log.lastIndex {
            $0.hasPrefix(BuildScript.testMark) || $0.prefix(40).prefixMatch(of: /(\[\d+\/\d+\] )?STEP \d+/) != nil
        }
        step = start.map { shown(log[$0]) }
        var lines = log[(start.map { $0 + 1 } ?? 0)...].filter { !$0.allSatisfy(\.isWhitespace) }
        if step != nil {
            // These only repeat the step and its exit code.
            let own = lines.filter { line in
                !line.contains(/^(subprocess exited with|Error: .*exit status \d+$)/)
            }
            if !own.isEmpty { lines = own }
        }
        lastLines = lines.suffix(Self.lineCount).map(shown)
    }

    /// The message for a job; without `showsContent` it has nothing from the build's files.
    func message(of name: String, showsContent: Bool, hasNetwork: Bool) -> String {
        let place = step.map { showsContent ? $0 : String($0.prefix { $0 != ":" }) }
        var text = "The build failed" + (place.map { " at \($0)" } ?? "")
        text += showsContent && !lastLines.isEmpty ? lastLines.map { "\n  " + $0 }.joined() + "\n" : ". "
        if !hasNetwork {
            text += "The build had no network, so it could download nothing. "
            text += "Ask an administrator to run `godwit network enable`, and build again. "
        }
        return text + "See `godwit job logs \(name)`."
    }
}
