import FoundationEssentials
import JobModel
package import Reports

/// Appends the calendar's time zone to a deadline that the agent refused for lacking one.
///
/// The result includes a warning if the local time is ambiguous. It is nil if the agent refused for another reason.
func withTimeZone(
    _ content: [UInt8],
    _ problems: [DocumentProblem],
    _ calendar: LocalCalendar,
    now: Double = Date().timeIntervalSince1970
) -> (content: [UInt8], remark: String)? {
    guard let problem = problems.first(where: { $0.path == "objective.deadline" }) else { return nil }
    var lines = String(decoding: content, as: UTF8.self).split(separator: "\n", omittingEmptySubsequences: false)
    let line = problem.position.line - 1
    let column = problem.position.column - 1
    guard lines.indices.contains(line), column >= 0 else { return nil }
    let start = lines[line].prefix(column)
    let quote = lines[line].dropFirst(column).prefix { "\"'".contains($0) }
    let rest = lines[line].dropFirst(column + quote.count)
    // Take the whole value, since a prefix of it could parse as a different time.
    var text = rest.prefix { character in quote.isEmpty ? !"#,]}".contains(character) : character != quote.first }
    while text.last == " " { text.removeLast() }
    if let time = TimeOfDay(text: String(text)), time.offset == nil {
        let zoned = time.text + LocalCalendar.offsetText(calendar.offsetMinutes(atDeadline: time.text, now: now))
        lines[line] = start + quote + zoned + rest.dropFirst(text.count)
        return (Array(lines.joined(separator: "\n").utf8), "")
    }
    guard let dateTime = ParsedDateTime(text: String(text)) else { return nil }
    let (minutes, remark) =
        dateTime.offset.map { (Int($0 / 60), "") }
        ?? offset(of: dateTime, calendar.occurrence(ofLocalTime: dateTime.localTime.seconds))
    let moment = dateTime.text + LocalCalendar.offsetText(minutes)
    guard moment != text else { return nil }
    lines[line] = start + quote + moment + rest.dropFirst(text.count)
    return (Array(lines.joined(separator: "\n").utf8), remark)
}

extension LocalCalendar {
    /// The UTC offset in effect at a deadline, which differs from the current one across a daylight saving change.
    package func offsetMinutes(atDeadline text: String, now: Double) -> Int {
        let present = offsetSeconds(Int(now))
        let presentClock = Timestamp(seconds: now + Double(present))
        guard let clock = TimeOfDay(text: text)?.next(after: presentClock) ?? ParsedDateTime(text: text)?.localTime
        else {
            return present / 60
        }
        switch occurrence(ofLocalTime: clock.seconds) {
        case .once(let minutes), .never(let minutes, _), .twice(let minutes, _): return minutes
        }
    }
}

/// The UTC offset in minutes for a local time, and a warning if a change of daylight saving time affects it.
func offset(of dateTime: ParsedDateTime, _ reading: LocalCalendar.LocalTimeOccurrence) -> (minutes: Int, remark: String)
{
    let text = dateTime.text.replacing("T", with: " ")
    switch reading {
    case .once(let minutes): return (minutes, "")
    case .never(let before, let after):
        // A skipped local time moves forward by the length of the gap.
        let shiftedTime = String((dateTime.localTime + .seconds((after - before) * 60)).description.prefix(19))
        let shiftedText = shiftedTime.replacing("T", with: " ")
        return (before, "the clocks go forward and skip \(text); using \(shiftedText) instead")
    case .twice(let first, let second):
        let other = LocalCalendar.offsetText(second)
        return (
            first,
            "\(text) occurs twice because the clocks go back; using the first; write \(other) after it for the second"
        )
    }
}
