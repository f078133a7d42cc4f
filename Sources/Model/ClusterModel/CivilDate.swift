/// A day of the proleptic Gregorian calendar.
///
/// The formulas are from Hinnant, "chrono-compatible low-level date algorithms". They count from 0000-03-01, which is
/// 719,468 days before 1970, in eras of 400 years or 146,097 days.
package struct CivilDate {
    /// The full year, such as 2026.
    package let year: Int64
    /// Counted from 1.
    package let month: Int64
    /// Counted from 1.
    package let day: Int64

    package init(daysSinceEpoch: Int64) {
        let shifted = daysSinceEpoch + 719_468
        let era = shifted.flooredQuotient(by: 146_097)
        let dayOfEra = shifted - era * 146_097
        let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let shiftedMonth = (5 * dayOfYear + 2) / 153
        day = dayOfYear - (153 * shiftedMonth + 2) / 5 + 1
        month = shiftedMonth < 10 ? shiftedMonth + 3 : shiftedMonth - 9
        year = yearOfEra + era * 400 + (month <= 2 ? 1 : 0)
    }

    /// The days from 1970 to the first day of a month (`days_from_civil`).
    ///
    /// A month above 12 falls in a later year.
    package static func days(toYear year: Int64, month: Int64) -> Int64 {
        let (shiftedYear, shiftedMonth) = (year * 12 + month - 3).quotientAndRemainder(dividingBy: 12)
        let (era, yearOfEra) = shiftedYear.quotientAndRemainder(dividingBy: 400)
        let dayOfEra: Int64 = yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100
        return era * 146_097 + dayOfEra + (153 * shiftedMonth + 2) / 5 - 719_468
    }

    /// The day of the week, where 0 is Sunday.
    package static func weekday(ofDay day: Int64) -> Int64 { (day + 4).flooredRemainder(by: 7) }
}

extension Timestamp {
    /// The UTC calendar month that contains this time.
    package var calendarMonth: Range<Timestamp> {
        let date = CivilDate(daysSinceEpoch: rawValue.flooredQuotient(by: 86_400_000_000_000))
        func first(of month: Int64) -> Timestamp {
            .epoch + .seconds(CivilDate.days(toYear: date.year, month: month) * 86400)
        }
        return first(of: date.month)..<first(of: date.month + 1)
    }
}
