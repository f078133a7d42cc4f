/// CRIU's `core-PID.img`: two magic numbers, a length, and a protobuf message (`images/core.proto`).
enum CoreImage {
    /// Clamps each rlimit in the image to the ceiling with the same index; unknown content is left unchanged.
    static func loweringLimits(in image: [UInt8], to ceilings: [UInt64]) -> [UInt8] {
        var bytes = image
        // Descend through the fields core_entry.tc (3), task_core_entry.rlimits (8) and task_rlimits_entry.rlimits (1),
        // after the 12-byte header.
        let limits = [3, 8, 1].reduce([min(12, image.count)..<image.count]) { messages, number in
            messages.flatMap { fields(of: image, in: $0) }.filter { $0.number == number }.map(\.content)
        }
        for (limit, ceiling) in zip(limits, ceilings) {
            for field in fields(of: image, in: limit) {
                var position = field.content.lowerBound
                guard let value = varint(image, &position, before: field.content.upperBound), value > ceiling else {
                    continue
                }
                // Pad the varint to its old length, so that the length prefixes of the enclosing messages stay valid.
                for (step, index) in (field.content.lowerBound..<position).enumerated() {
                    bytes[index] = UInt8(ceiling >> (7 * step) & 0x7F) | (index + 1 < position ? 0x80 : 0)
                }
            }
        }
        return bytes
    }

    private static func fields(of bytes: [UInt8], in range: Range<Int>) -> [(number: UInt64, content: Range<Int>)] {
        var found: [(number: UInt64, content: Range<Int>)] = []
        var position = range.lowerBound
        while let key = varint(bytes, &position, before: range.upperBound) {
            var start = position
            // A key's low three bits are the wire type: 0 is a varint, and 2 is length-delimited.
            guard key & 7 == 0 || key & 7 == 2, let value = varint(bytes, &position, before: range.upperBound) else {
                break
            }
            if key & 7 == 2 {
                guard value <= range.upperBound - position else { break }
                start = position
                position += Int(value)
            }
            found.append((key >> 3, start..<position))
        }
        return found
    }

    private static func varint(_ bytes: [UInt8], _ position: inout Int, before end: Int) -> UInt64? {
        var value: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 7) where position < end {
            value |= UInt64(bytes[position] & 0x7F) << shift
            position += 1
            if bytes[position - 1] < 0x80 { return value }
        }
        return nil
    }
}
