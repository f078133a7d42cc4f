/// The lines of a `.gitignore` or `.dockerignore` file.
///
/// Names are compared as bytes, as git does. Matching takes at most quadratic time.
package struct PathPatterns: Sendable {
    /// One component of a path.
    typealias Name = [UInt8]

    private enum Segment {
        /// Any number of components.
        case anyDepth
        case name(Wildcard)
    }

    private struct Pattern {
        var segments: [Segment]
        var excludes: Bool
        var isForFolders = false
        /// Whether it is one name that matches at any depth.
        var isUnanchored = false
    }

    private static let slash = UInt8(ascii: "/")
    private static let star = UInt8(ascii: "*")
    private static let backslash = UInt8(ascii: "\\")

    /// The last line comes first, because it wins.
    private let patterns: [Pattern]
    /// Whether a pattern that matches a folder also matches all that is in it.
    private let matchesParents: Bool

    /// Reads the syntax of gitignore(5).
    package init(git text: [UInt8]) {
        matchesParents = false
        patterns = Self.lines(of: text).reversed().compactMap { whole in
            var line = Self.withoutTrailingSpaces(whole)
            let excludes = line.first != UInt8(ascii: "!")
            if !excludes { line.removeFirst() }
            let isForFolders = line.last == Self.slash
            if isForFolders { line.removeLast() }
            guard line.contains(Self.slash) else {
                let segments = [Segment.name(Wildcard(line))]
                return Pattern(segments: segments, excludes: excludes, isForFolders: isForFolders, isUnanchored: true)
            }
            if line.first == Self.slash { line.removeFirst() }
            var segments = Wildcard.split(line).map { part in
                part.count > 1 && part.allSatisfy { $0 == Self.star } ? Segment.anyDepth : .name(Wildcard(part))
            }
            // `a/**` matches what is in `a`, but not `a`.
            if case .anyDepth = segments.last { segments.append(.name(Wildcard([Self.star]))) }
            return Pattern(segments: segments, excludes: excludes, isForFolders: isForFolders)
        }
    }

    /// Reads the syntax of `.dockerignore`, in which every pattern begins at the root.
    package init(docker text: [UInt8]) {
        matchesParents = true
        patterns = Self.lines(of: text).reversed().compactMap { whole in
            var line = Self.trimmed(whole)
            let excludes = line.first != UInt8(ascii: "!")
            if !excludes { line = Self.trimmed(line.dropFirst()) }
            var segments: [Segment] = []
            for part in line.split(separator: Self.slash) where !part.elementsEqual(".".utf8) {
                if part.elementsEqual("..".utf8), segments.popLast() != nil { continue }
                if part.starts(with: "**".utf8) { segments.append(.anyDepth) }
                if !part.elementsEqual("**".utf8) { segments.append(.name(Wildcard(part))) }
            }
            if case .anyDepth = segments.last { segments.append(.name(Wildcard([Self.star]))) }
            return segments.isEmpty ? nil : Pattern(segments: segments, excludes: excludes)
        }
    }

    /// Whether the last matching line excludes a relative path; nil if no line matches.
    package func excludes(_ path: String, isFolder: Bool) -> Bool? {
        excludes(Self.names(of: path)[...], isFolder: isFolder)
    }

    func excludes(_ path: ArraySlice<Name>, isFolder: Bool) -> Bool? {
        guard let name = path.last else { return nil }
        for pattern in patterns where isFolder || !pattern.isForFolders {
            if pattern.isUnanchored, case .name(let wildcard) = pattern.segments[0] {
                if wildcard.matches(name) { return pattern.excludes }
            } else if matches(pattern.segments, path) {
                return pattern.excludes
            }
        }
        return nil
    }

    /// Whether a line with `!` could match something in a folder.
    func mayInclude(below folder: [Name]) -> Bool {
        patterns.contains { pattern in
            guard !pattern.excludes else { return false }
            for (segment, name) in zip(pattern.segments, folder) {
                guard case .name(let wildcard) = segment else { return true }
                guard wildcard.matches(name) else { return false }
            }
            return pattern.segments.count > folder.count
        }
    }

    static func names(of path: String) -> [Name] { Array(path.utf8).split(separator: slash).map { Name($0) } }

    static func path(of names: ArraySlice<Name>) -> String {
        String(decoding: Array(names.joined(separator: [slash])), as: UTF8.self)
    }

    private func matches(_ segments: [Segment], _ path: ArraySlice<Name>) -> Bool {
        var next = 0
        var position = path.startIndex
        var retry: (next: Int, position: Int)?
        while position < path.endIndex {
            if next == segments.count, matchesParents { return true }
            if next < segments.count, case .anyDepth = segments[next] {
                next += 1
                retry = (next, position + 1)
            } else if next < segments.count, case .name(let wildcard) = segments[next], wildcard.matches(path[position])
            {
                next += 1
                position += 1
            } else if let place = retry {
                (next, position) = place
                retry = (next, position + 1)
            } else {
                return false
            }
        }
        // No pattern ends with `anyDepth`.
        return next == segments.count
    }

    /// The lines that are neither empty nor comments, without a byte order mark and carriage returns.
    private static func lines(of text: [UInt8]) -> [ArraySlice<UInt8>] {
        // A carriage return can be part of a pattern, as in `Icon[\r]`, so it ends lines only if nothing else does.
        let end = text.contains(UInt8(ascii: "\n")) ? UInt8(ascii: "\n") : UInt8(ascii: "\r")
        return text.dropFirst(text.starts(with: [0xEF, 0xBB, 0xBF]) ? 3 : 0).split(separator: end)
            .map { $0.last == UInt8(ascii: "\r") ? $0.dropLast() : $0 }
            .filter { !$0.isEmpty && $0.first != UInt8(ascii: "#") }
    }

    private static func withoutTrailingSpaces(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        var end = line.startIndex
        var isEscaped = false
        for index in line.indices {
            if isEscaped || line[index] != UInt8(ascii: " ") { end = index + 1 }
            isEscaped = !isEscaped && line[index] == backslash
        }
        return line[..<end]
    }

    private static func trimmed(_ line: ArraySlice<UInt8>) -> ArraySlice<UInt8> {
        let rest = line.drop { $0 <= 32 }
        return rest.dropLast(rest.reversed().prefix { $0 <= 32 }.count)
    }
}
