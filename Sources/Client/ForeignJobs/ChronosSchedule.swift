import JobModel

/// Reads `schedule` and `scheduleTimeZone` of a Chronos job.
///
/// If a time zone is given, Chronos reads the start time as local time in that zone and ignores its UTC offset.
enum ChronosSchedule {
    /// The time zone abbreviations that Chronos accepts; as in Joda-Time, EST and MST observe daylight saving time.
    private static let zones = """
        GMT=UTC ECT=Europe/Paris MET=Europe/Paris MIT=Pacific/Apia HST=Pacific/Honolulu AST=America/Anchorage \
        PST=America/Los_Angeles MST=America/Denver PNT=America/Phoenix CST=America/Chicago EST=America/New_York \
        IET=America/Indiana/Indianapolis PRT=America/Puerto_Rico CNT=America/St_Johns BET=America/Sao_Paulo \
        AGT=America/Argentina/Buenos_Aires ART=Africa/Cairo CAT=Africa/Harare EAT=Africa/Addis_Ababa NET=Asia/Yerevan \
        PLT=Asia/Karachi IST=Asia/Kolkata BST=Asia/Dhaka VST=Asia/Ho_Chi_Minh CTT=Asia/Shanghai JST=Asia/Tokyo \
        ACT=Australia/Darwin AET=Australia/Sydney SST=Pacific/Guadalcanal NST=Pacific/Auckland
        """.fields.map { $0.cut(at: "=") }

    /// Sets `schedule.when` and `schedule.zone`, unless the schedule is empty.
    static func read(_ root: Field, into draft: Draft) {
        guard let field = root["schedule"], let written = field.text, !written.isEmpty else { return }
        var parts = written.parts(between: "/")
        var start = parts.count == 3 ? parts[1] : ""
        // Joda-Time also reads the offsets +01 and +0100.
        if let sign = start.lastIndex(where: "+-".contains), start[..<sign].contains("T"),
            let offset = offset(start[sign...])
        {
            start = start[..<sign] + offset
        }
        let moment = ParsedDateTime(text: start) ?? ParsedDateTime(text: start + "T00:00")
        var reason: String?
        if let zone = root["scheduleTimeZone"], let name = zone.text, !name.isEmpty {
            let fixedOffset = name.hasPrefix("GMT") ? offset(name.dropFirst(3)) : nil
            if fixedOffset == nil {
                draft.set("schedule.zone", .text(zones.first { $0.head == name }?.tail ?? name, at: zone.position))
            }
            if let moment {
                start = moment.text + (fixedOffset ?? "")
                reason = "as in Chronos, the start is a time of day in scheduleTimeZone"
            }
        }
        if moment != nil { parts[1] = start }
        draft.set("schedule.when", .text(parts.joined(separator: "/"), at: field.position), because: reason)
        let date = parts.last?.prefix { $0 != "T" } ?? ""
        if let day = moment.flatMap({ Int($0.text.dropFirst(8).prefix(2)) }), day > 28, date.contains("M") {
            field.remark(
                .schedule,
                "in Chronos a short month moves all later runs to an earlier day; here it moves only that month's run"
            )
        }
    }

    /// Normalizes a UTC offset such as `+8`, `+08`, `+0800` or `+8:00` to `+08:00`.
    private static func offset(_ text: Substring) -> String? {
        let (digits, rest) = String(text.dropFirst()).cut(at: ":")
        let lacksColon = rest == nil && digits.count > 2
        guard let sign = text.first, "+-".contains(sign),
            let hours = UInt8(lacksColon ? String(digits.dropLast(2)) : digits),
            let minutes = UInt8(rest ?? (lacksColon ? String(digits.suffix(2)) : "0")), hours < 24, minutes < 60
        else { return nil }
        return "\(sign)\(hours < 10 ? "0" : "")\(hours):\(minutes < 10 ? "0" : "")\(minutes)"
    }
}
