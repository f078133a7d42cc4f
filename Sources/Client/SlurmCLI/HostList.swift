/// Slurm's notation for many names: `node[01-04,07],gpu1`.
package enum HostList {
    private static let limit = 100_000

    /// Expands a host list, or returns nil if it is malformed or has more than 100,000 names.
    package static func expand(_ text: String) -> [String]? {
        var names = [String]()
        var partialNames = [""]
        var rest = text[...]
        while let character = rest.popFirst() {
            if character == "," || character.isWhitespace {
                names += partialNames
                partialNames = [""]
            } else if character == "[" {
                guard let end = rest.firstIndex(of: "]"), let numbers = numbers(in: String(rest[..<end])),
                    names.count + partialNames.count * numbers.count <= limit
                else { return nil }
                partialNames = partialNames.flatMap { start in numbers.map { start + $0 } }
                rest = rest[end...].dropFirst()
            } else {
                guard partialNames[0].utf8.count < 255 else { return nil }
                partialNames = partialNames.map { $0 + [character] }
            }
        }
        return (names + partialNames).filter { !$0.isEmpty }
    }

    private static func numbers(in ranges: String) -> [String]? {
        var found: [String] = []
        for (low, high) in ranges.commaSeparated.map({ $0.splitOnce(at: "-") }) {
            guard low.count < 20, let first = UInt32(low), let last = UInt32(high ?? low), first <= last,
                found.count + Int(last - first) < limit
            else { return nil }
            found += (first...last).map { padded(Int($0), like: low) }
        }
        return found.isEmpty ? nil : found
    }

    /// Builds a host list by merging adjacent names that differ only in a trailing number.
    static func compress(_ names: [String]) -> String {
        var groups: [(namePrefix: String, ranges: [(first: String, last: String)])] = []
        for name in names {
            let digits = String(name.suffix(name.reversed().prefix(9).prefix(while: \.isNumber).count))
            let namePrefix = String(name.dropLast(digits.count))
            let end = groups.count - 1
            guard !digits.isEmpty, let group = groups.last, group.namePrefix == namePrefix,
                let range = group.ranges.last,
                let last = Int(range.last)
            else {
                groups.append((namePrefix, [(digits, digits)]))
                continue
            }
            if padded(last + 1, like: range.first) == digits {
                groups[end].ranges[group.ranges.count - 1].last = digits
            } else {
                groups[end].ranges.append((digits, digits))
            }
        }
        return groups.map { namePrefix, ranges in
            let text = ranges.map { $0 == $1 ? $0 : "\($0)-\($1)" }.joined(separator: ",")
            return text.allSatisfy(\.isNumber) ? namePrefix + text : "\(namePrefix)[\(text)]"
        }.joined(separator: ",")
    }

    static func names(_ text: String?) throws(SlurmError) -> [String] {
        guard let names = expand(text ?? "") else { throw SlurmError("Invalid node list: \(text ?? "")") }
        return names
    }

    private static func padded(_ number: Int, like model: String) -> String {
        String(repeating: "0", count: max(0, model.count - String(number).count)) + String(number)
    }
}
