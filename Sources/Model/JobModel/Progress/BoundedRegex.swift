/// A regular expression over bytes whose search takes time linear in the text, whatever the pattern.
///
/// Users supply patterns that the agent runs, and Swift's `Regex` can take exponential time. This search backtracks
/// too, but tries each instruction at most once at each position, like the "bit state" engine of RE2.
package struct BoundedRegex: Sendable {
    private enum Instruction: Sendable {
        /// Consumes one byte if its entry in this 256-element lookup table is true.
        case byte([Bool])
        case anchor(RegexParser.Anchor)
        /// Continues at the first offset, and at the second if that fails; offsets are relative.
        case branch(Int, Int)
        case jump(Int)
        /// Stores the current position as the start (even slot) or the end (odd slot) of a capture group.
        case save(slot: Int)
    }

    private enum Backtrack {
        case resume(instruction: Int, position: Int)
        case restore(slot: Int, position: Int)
    }

    private static let instructionLimit = 400

    private let program: [Instruction]
    /// The number of capturing groups.
    package let groupCount: Int

    /// Compiles a pattern in the syntax that Python and Perl share, without lookaround and backreferences.
    package init(_ pattern: String) throws(PatternError) {
        var parser = RegexParser(pattern)
        program = try Self.compile(parser.parse())
        groupCount = parser.groupCount
    }

    private static func compile(_ node: RegexParser.Node) throws(PatternError) -> [Instruction] {
        var code: [Instruction] = []
        switch node {
        case .bytes(let bytes): code = [.byte((UInt8.min...UInt8.max).map { bytes.contains($0) })]
        case .anchor(let anchor): code = [.anchor(anchor)]
        case .sequence(let nodes):
            for node in nodes { code += try compile(node) }
        case .group(let index, let node):
            code = try compile(node)
            code.insert(.save(slot: 2 * index), at: 0)
            code.append(.save(slot: 2 * index + 1))
        case .alternatives(let nodes):
            for (index, node) in nodes.reversed().enumerated() {
                var earlier = try compile(node)
                if index > 0 {
                    earlier.append(.jump(code.count + 1))
                    earlier.insert(.branch(1, earlier.count + 1), at: 0)
                }
                code = earlier + code
            }
        case .repeated(let node, let minimum, let maximum, let isLazy):
            var body = try compile(node)
            for _ in 0..<minimum { code += body }
            if maximum == nil { body.append(.jump(-body.count - 1)) }
            for remaining in stride(from: (maximum ?? minimum + 1) - minimum, to: 0, by: -1) {
                let end = remaining * (body.count + 1)
                code.append(isLazy ? .branch(end, 1) : .branch(1, end))
                code += body
            }
        }
        guard code.count <= instructionLimit else {
            throw PatternError("the pattern is too complex; shorten it, or write + instead of a count in braces")
        }
        return code
    }

    /// The capture groups of the leftmost match, omitting groups that did not participate in the match.
    ///
    /// Each step lowers `budget`. The result is nil if there is no match, or if the budget runs out.
    package func groups(in text: [UInt8], budget: inout Int) -> [ArraySlice<UInt8>]? {
        var visited = [UInt64](repeating: 0, count: program.count * (text.count + 1) / 64 + 1)
        var slots = [Int](repeating: -1, count: 2 * groupCount)
        var stack: [Backtrack] = []

        func reachesEnd(from instruction: Int, at start: Int) -> Bool {
            var next = instruction
            var position = start
            while next < program.count {
                let index = position * program.count + next
                let mask: UInt64 = 1 << UInt64(index % 64)
                budget -= 1
                guard budget > 0, visited[index / 64] & mask == 0 else { return false }
                visited[index / 64] |= mask
                var offset = 1
                switch program[next] {
                case .byte(let isAccepted):
                    guard position < text.count, isAccepted[Int(text[position])] else { return false }
                    position += 1
                case .anchor(let anchor):
                    guard anchor.matches(at: position, in: text) else { return false }
                case .branch(let first, let second):
                    stack.append(.resume(instruction: next + second, position: position))
                    offset = first
                case .jump(let distance): offset = distance
                case .save(let slot):
                    stack.append(.restore(slot: slot, position: slots[slot]))
                    slots[slot] = position
                }
                next += offset
            }
            return true
        }

        for start in 0...text.count {
            var isMatch = reachesEnd(from: 0, at: start)
            while !isMatch, budget > 0, let entry = stack.popLast() {
                switch entry {
                case .resume(let instruction, let position): isMatch = reachesEnd(from: instruction, at: position)
                case .restore(let slot, let position): slots[slot] = position
                }
            }
            if isMatch {
                return (0..<groupCount).filter { slots[2 * $0] >= 0 }.map { text[slots[2 * $0]..<slots[2 * $0 + 1]] }
            }
            if budget <= 0 { break }
        }
        return nil
    }
}
