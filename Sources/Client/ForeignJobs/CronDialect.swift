import JobModel

/// How another system reads a cron line, where that differs from crontab(5), which Godwit follows.
///
/// Kubernetes and Nomad run a job when the day of month or the weekday matches, unless one of these fields is exactly
/// `*`. In crontab(5), both must match if either field begins with `*`. Their weekdays also end at 6, not at 7.
enum CronDialect {
    /// The syntax of robfig/cron, which treats `*/1` as `*` and accepts steps of any size, `@every` and `TZ=`.
    case kubernetes
    /// The syntax of hashicorp/cronexpr.
    ///
    /// A sixth field is the year. With seven fields, the first is the second of the minute. Months and weekdays may be
    /// spelled out. A weekday range that is written to end on Sunday ends on Saturday.
    case nomad

    /// The largest step that Godwit accepts in each field, which is the field's number of values.
    private static let stepLimits = [60, 24, 31, 12, 8]
    private static let dayField = 2
    private static let weekdayField = 4
    private static let fullNames = """
        january february march april june july august september october november december sunday monday tuesday \
        wednesday thursday friday saturday
        """.fields

    /// Sets `schedule.when` to the equivalent Godwit schedule.
    ///
    /// Set the file's time zone before calling this.
    func read(_ field: Field, into draft: Draft) {
        guard let written = field.text else { return }
        var fields = written.fields
        if self == .kubernetes, let (key, zone) = fields.first?.cut(at: "="), ["TZ", "CRON_TZ"].contains(key) {
            draft.set("schedule.zone", .text(zone ?? "", at: field.position))
            fields.removeFirst()
        }
        if self == .kubernetes, fields.count == 2, fields[0] == "@every" {
            guard let period = (try? Duration(text: fields[1])) ?? field.reportInvalid("a period such as @every 1h30m")
            else {
                return
            }
            field.remark(nil, "the first run starts immediately, not after one period as in the original system")
            return draft.set("schedule.when", .text("R//PT\(max(1, period.components.seconds))S", at: field.position))
        }
        if self == .nomad, fields.count == 7, ["0", "00"].contains(fields[0]) { fields.removeFirst() }
        if self == .nomad, fields.count == 6, ["*", "?"].contains(fields[5]) { fields.removeLast() }
        guard self != .nomad || fields.count <= 5 else {
            let message =
                "a schedule has no seconds and no year here; write five fields, or convert the file and write "
            return draft.refuse(field.position, field.path, message + "an interval such as R//PT30S")
        }
        if fields.count == 5 { fields = translated(fields, of: field) }
        let line = fields.joined(separator: " ")
        let reason =
            line == written.lowercased() || line == written
            ? nil : "what '\(written.prefix(80))' means in the original system"
        draft.set("schedule.when", .text(reason == nil ? written : line, at: field.position), because: reason)
        if let zone = draft.text(of: "schedule.zone"), !zone.hasSuffix("UTC"), fields.count == 5,
            isInClockChangeHours(fields)
        {
            field.remark(
                nil,
                "a time that daylight saving skips or repeats runs once; in the original system never or twice"
            )
        }
    }

    private func translated(_ written: [String], of field: Field) -> [String] {
        var fields = written.enumerated().map { position, text in
            let items = text.lowercased().split(separator: ",").map { item(String($0), at: position, of: field) }
            let isAll = items.contains { $0 == "*" || self == .kubernetes && $0 == "*/1" }
            return isAll ? "*" : items.isEmpty ? text : items.joined(separator: ",")
        }
        if fields[Self.dayField] != "*", fields[Self.weekdayField] != "*" {
            fields[Self.dayField] = fields[Self.dayField].replacing("*", with: "1-31")
            fields[Self.weekdayField] = fields[Self.weekdayField].replacing("*", with: "0-6")
        }
        return fields
    }

    /// Translates one comma-separated item.
    ///
    /// Invalid items are left for Godwit's parser to reject.
    private func item(_ text: String, at position: Int, of field: Field) -> String {
        let (range, step) = text.cut(at: "/")
        var bounds = range.parts(between: "-").map { end in
            end == "?" ? "*" : Self.fullNames.contains(end) ? String(end.prefix(3)) : end
        }
        if position == Self.weekdayField, bounds[0] != "*" {
            if step != nil, bounds.count == 1 { bounds.append("6") }
            if self == .nomad, bounds.count == 2 {
                if bounds[0] == "7" { bounds[0] = "0" }
                if ["0", "7", "sun"].contains(bounds[1]) {
                    bounds[1] = "6"
                    if !["0", "sun"].contains(bounds[0]) {
                        field.remark(nil, "as in Nomad, \(range.prefix(20)) leaves Sunday out; add ,0 to include it")
                    }
                }
            }
        }
        let clampedStep = step.map { "/" + (Int($0).map { String(min($0, Self.stepLimits[position])) } ?? $0) }
        return bounds.joined(separator: "-") + (clampedStep ?? "")
    }

    /// Whether the cron line has a fixed time before 04:00, when daylight saving time usually begins or ends.
    private func isInClockChangeHours(_ fields: [String]) -> Bool {
        fields[0].first != "*"
            && fields[1].split(separator: ",").contains { Int($0.prefix(while: \.isNumber)).map { $0 < 4 } ?? false }
    }
}
