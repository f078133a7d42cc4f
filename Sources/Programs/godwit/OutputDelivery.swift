import ControlMessages
import FoundationEssentials

/// Selects the bytes of a followed job's log that have not been printed, and finds out whether they are all there.
///
/// Marks in the log give the length and checksum of each stream since the job's first start. The lines after a mark may
/// have been printed before, because the log is read again after a lost connection, or because a restored job writes
/// them again. Both are skipped, and compared by their checksum.
struct OutputDelivery {
    /// Why the printed bytes are not those that the job has written.
    enum Fault: Hashable {
        case missing
        case differs(isStderr: Bool)
    }

    private struct Stream {
        var printed = StreamPosition()
        /// The position of the next line; nil before the first mark of a connection.
        var read: StreamPosition?
        var incarnation: UInt32 = 0
        var hasEnded = false
    }

    /// The streams, at twice the member's number for stdout, and one more for stderr.
    private var streams: [Int: Stream] = [:]
    private var mayWait = false
    private(set) var faults: Set<Fault> = []
    /// Whether the end of an earlier container's output is missing, which its node may deliver in another attempt.
    private(set) var isWaiting = false

    /// Whether the log has marks, which that of a mirrored job or an older agent has not.
    var isMarked: Bool { !streams.isEmpty }

    /// Prepares for reading the log from its start; with `mayWait`, a gap between two containers is no fault yet.
    mutating func begin(mayWait: Bool) {
        self.mayWait = mayWait
        isWaiting = false
        for key in streams.keys { streams[key]?.read = nil }
    }

    /// Whether all output of a job whose last container had this incarnation has been read.
    func hasEnded(in incarnation: UInt32) -> Bool {
        streams.count == 2 && streams.values.allSatisfy { $0.hasEnded && $0.incarnation == incarnation }
    }

    /// The parts of the lines that must be printed.
    mutating func unseenLines(_ lines: [WireLogLine]) -> [WireLogLine] {
        var unseen: [WireLogLine] = []
        unseen.reserveCapacity(lines.count)
        for var line in lines where !isWaiting {
            let key = 2 * Int(line.member) + (line.isStderr ? 1 : 0)
            if line.isGap {
                // Only later marks can show that nothing is missing.
                for key in [key - 1, key] { streams[key]?.hasEnded = false }
                continue
            }
            var stream = streams[key] ?? Stream()
            guard line.incarnation >= stream.incarnation else { continue }
            if line.hasMark { move(&stream, to: line) } else if trim(&line, in: &stream) { unseen.append(line) }
            streams[key] = stream
        }
        return unseen
    }

    /// Compares the end of each stream with what was printed, once the job has ended.
    mutating func finish() {
        for (key, stream) in streams {
            if !stream.hasEnded {
                faults.insert(.missing)
            } else if stream.read != stream.printed {
                faults.insert(.differs(isStderr: key % 2 == 1))
            }
        }
    }

    private mutating func move(_ stream: inout Stream, to line: WireLogLine) {
        let position = StreamPosition(offset: line.mark.offset, checksum: line.mark.checksum)
        if position.offset > stream.printed.offset {
            isWaiting = mayWait && line.incarnation > max(1, stream.incarnation)
            if isWaiting { return }
            faults.insert(.missing)
            stream.printed = position
        }
        stream.read = position
        stream.incarnation = line.incarnation
        stream.hasEnded = line.mark.isEnd
        compare(&stream, isStderr: line.isStderr)
    }

    /// Removes what was printed before from a line, and returns false if nothing is left.
    private mutating func trim(_ line: inout WireLogLine, in stream: inout Stream) -> Bool {
        guard var read = stream.read else {
            faults.insert(.missing)
            return false
        }
        if read.offset < stream.printed.offset {
            let count = Int(clamping: stream.printed.offset - read.offset)
            let isWhole = count >= line.text.count + (line.isPartial ? 0 : 1)
            let repeated = line.text.prefix(count)
            read.advance(over: repeated.span, endsLine: isWhole && !line.isPartial)
            stream.read = read
            compare(&stream, isStderr: line.isStderr)
            if isWhole { return false }
            line.text = Data(line.text.dropFirst(count))
        }
        let text = line.text
        read.advance(over: text.span, endsLine: !line.isPartial)
        stream.read = read
        stream.printed = read
        return !text.isEmpty || !line.isPartial
    }

    private mutating func compare(_ stream: inout Stream, isStderr: Bool) {
        guard let read = stream.read, read.offset == stream.printed.offset, read != stream.printed else { return }
        faults.insert(.differs(isStderr: isStderr))
        stream.printed = read
    }
}
