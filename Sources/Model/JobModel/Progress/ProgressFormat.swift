/// How a program writes its progress.
package enum ProgressFormat: Sendable {
    /// A line with only `3/10`, `30%`, or a number that counts up to `total`.
    case plain(total: Double)
    /// A regular expression that captures the work done and the total work, or only the work done out of `total`.
    case pattern(BoundedRegex, total: Double)
    case tqdm

    /// The format that the keys `progress.pattern` and `progress.total` describe.
    package init(pattern: String?, total: Double? = nil) throws(PatternError) {
        switch pattern {
        case nil: self = .plain(total: total ?? 1)
        case "tqdm": self = .tqdm
        case let text?:
            let regex = try BoundedRegex(text)
            guard (1...2).contains(regex.groupCount) else {
                throw PatternError(
                    #"the pattern needs one or two groups, as in '(\d+)%' or 'epoch (\d+)/(\d+)'; write other groups "#
                        + "as (?:...)"
                )
            }
            self = .pattern(regex, total: total ?? 100)
        }
    }

    /// Whether the program reports a single number, to which `progress.total` applies.
    package var takesTotal: Bool {
        switch self {
        case .plain: true
        case .pattern(let regex, _): regex.groupCount == 1
        case .tqdm: false
        }
    }

    /// The completed fraction that a single line reports.
    ///
    /// The result is always nil for tqdm, whose progress bars can be interpreted only together with earlier lines.
    func fraction(in line: [UInt8], budget: inout Int) -> Double? {
        switch self {
        case .plain(let total):
            if line.last == UInt8(ascii: "%") { return Self.fraction([line.dropLast()], total: 100) }
            return Self.fraction(
                line.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false),
                total: total
            )
        case .pattern(let regex, let total):
            guard let groups = regex.groups(in: line, budget: &budget), groups.count == regex.groupCount else {
                return nil
            }
            return Self.fraction(groups, total: total)
        case .tqdm: return nil
        }
    }

    /// Divides the first number by the second, or a single number by `total`; nil if the result is outside 0...1.
    static func fraction(_ numbers: [ArraySlice<UInt8>], total: Double) -> Double? {
        guard (1...2).contains(numbers.count), let done = number(numbers[0]),
            let whole = numbers.count == 2 ? number(numbers[1]) : total, whole > 0, whole.isFinite, done >= 0,
            done <= whole
        else { return nil }
        return done / whole
    }

    /// Reads a number that may have spaces around it and commas between its thousands.
    private static func number(_ text: ArraySlice<UInt8>) -> Double? {
        guard text.count <= 64, case let words = text.split(separator: UInt8(ascii: " ")), words.count == 1 else {
            return nil
        }
        return Double(String(decoding: words[0].filter { $0 != UInt8(ascii: ",") }, as: UTF8.self))
    }
}
