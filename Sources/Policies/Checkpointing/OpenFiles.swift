/// Reads and patches CRIU's list of a container's open files (`files.img`).
///
/// A patch replaces a value with one of the same length, so no offsets change.
package struct OpenFiles: Sendable {
    static let magic: UInt32 = 0x5630_3138

    /// The file's content, including any patches.
    package private(set) var bytes: [UInt8]
    private var entries: [[Field]] = []

    /// A protobuf field and its position in the file.
    private struct Field {
        var number: UInt64
        /// The value of a varint, or 0 for other wire types.
        var value: UInt64 = 0
        /// The offset of the field's tag.
        var tagOffset: Int
        var content: Range<Int>
    }

    /// Numbers of fields in CRIU's `fdinfo.proto`, `regfile.proto`, `sk-inet.proto` and `timerfd.proto`.
    private enum FieldNumber {
        static let regular: UInt64 = 3
        static let flags: UInt64 = 2
        static let name: UInt64 = 6
        static let size: UInt64 = 8
        static let socket: UInt64 = 4
        static let transport: UInt64 = 5
        static let state: UInt64 = 6
        static let local: (port: UInt64, address: UInt64) = (7, 11)
        static let remote: (port: UInt64, address: UInt64) = (8, 12)
        static let timer: UInt64 = 12
        static let ticks: UInt64 = 5
        static let value: (seconds: UInt64, nanoseconds: UInt64) = (7, 8)
        static let interval: (seconds: UInt64, nanoseconds: UInt64) = (9, 10)
        /// A field number that `regfile.proto` does not define, so that CRIU skips the field.
        static let unused: UInt8 = 15
    }

    /// The values of `IPPROTO_TCP`, `O_ACCMODE` and `O_WRONLY`, repeated here because this module does not import libc.
    private enum Linux {
        static let tcpProtocol: UInt64 = 6
        static let accessModeMask: UInt64 = 3
        static let writeOnly: UInt64 = 1
    }

    /// Parses the file, and throws if it is malformed.
    package init(_ bytes: [UInt8]) throws(CRIUImageError) {
        self.bytes = bytes
        guard bytes.count >= 8, word(at: 0) == CRIUImage.commonMagic, word(at: 4) == Self.magic else {
            throw CRIUImageError(location: "files.img", problem: "wrong magic number")
        }
        var position = 8
        while position < bytes.count {
            guard bytes.count - position >= 4 else { throw problem("the entry's length prefix is truncated") }
            let length = Int(word(at: position))
            position += 4
            guard length <= bytes.count - position else { throw problem("the entry is truncated") }
            entries.append(try fields(in: position..<position + length))
            position += length
        }
    }

    private func problem(_ text: String) -> CRIUImageError {
        CRIUImageError(location: "files.img, entry \(entries.count + 1)", problem: text)
    }

    private func word(at offset: Int) -> UInt32 {
        (0..<4).reduce(0) { $0 | UInt32(bytes[offset + $1]) << UInt32(8 * $1) }
    }

    private func fields(in range: Range<Int>) throws(CRIUImageError) -> [Field] {
        var fields: [Field] = []
        var position = range.lowerBound
        while position < range.upperBound {
            let start = position
            let key = try readVarint(&position, before: range.upperBound)
            var field = Field(number: key >> 3, tagOffset: start, content: position..<position)
            var length = 0
            switch ProtobufWireType(rawValue: key & 7) {
            case .varint: field.value = try readVarint(&position, before: range.upperBound)
            case .fixed64: length = 8
            case .lengthDelimited:
                length = Int(clamping: try readVarint(&position, before: range.upperBound))
                field.content = position..<position
            case .fixed32: length = 4
            case nil: throw problem("unknown protobuf wire type \(key & 7)")
            }
            guard length <= range.upperBound - position else {
                throw problem("a field is longer than its entry")
            }
            position += length
            field.content = field.content.lowerBound..<position
            fields.append(field)
        }
        return fields
    }

    /// Reads a protobuf varint, which has at most 10 bytes.
    private func readVarint(_ position: inout Int, before end: Int) throws(CRIUImageError) -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while position < end, shift < 70 {
            let byte = bytes[position]
            position += 1
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
            shift += 7
        }
        throw problem("a varint is unterminated")
    }

    /// The nested messages with a given field number, each as its fields by number.
    private func messages(_ kind: UInt64) -> [[UInt64: Field]] {
        entries.flatMap { $0.filter { $0.number == kind } }.compactMap { message in
            (try? fields(in: message.content)).map { fields in
                Dictionary(fields.map { ($0.number, $0) }) { _, last in last }
            }
        }
    }

    private func isWriteOnly(_ flags: UInt64) -> Bool { flags & Linux.accessModeMask == Linux.writeOnly }

    private func name(_ file: [UInt64: Field]) -> String {
        file[FieldNumber.name].map { String(decoding: bytes[$0.content], as: UTF8.self) } ?? ""
    }

    // MARK: After a dump

    /// The temporary hard links that CRIU made for open files whose original name was deleted while other links remain.
    ///
    /// A restore needs each file under its temporary name.
    package var temporaryNames: [String] {
        messages(FieldNumber.regular).map(name).filter {
            $0.split(separator: "/").last?.hasPrefix("link_remap.") == true
        }
    }

    /// The connected TCP sockets.
    package var tcpSockets: [TCPSocket] {
        entries.joined().filter { $0.number == FieldNumber.socket }.compactMap { message -> TCPSocket? in
            let socket = (try? fields(in: message.content)) ?? []
            func values(_ number: UInt64) -> [UInt64] { socket.filter { $0.number == number }.map(\.value) }
            func endpoint(_ numbers: (port: UInt64, address: UInt64)) -> TCPSocket.Endpoint? {
                TCPSocket.Endpoint(
                    words: values(numbers.address).map { UInt32(clamping: $0) },
                    port: UInt16(clamping: values(numbers.port).last ?? 0)
                )
            }
            guard values(FieldNumber.transport) == [Linux.tcpProtocol], let state = values(FieldNumber.state).last
            else {
                return nil
            }
            return TCPSocket(local: endpoint(FieldNumber.local), remote: endpoint(FieldNumber.remote), state: state)
        }
    }

    // MARK: Before a restore

    /// Patches the entries that would break a restore, and returns whether any changed.
    ///
    /// - A periodic timer that expired but was not read has zero time left, which would disarm it. It is set to expire
    ///   at once.
    /// - CRIU refuses a file whose size has changed. The check is removed for a write-only file that has grown, because
    ///   the program rewrites the same data from its old offset.
    /// - The check is also removed if `isCompared` is true, which means that the user was warned of the file's change.
    ///
    /// `currentSize` returns the current size of a file by its path in the container, or nil if that is unknown.
    package mutating func prepareForRestore(
        currentSize: (String) -> UInt64?,
        isCompared: (String) -> Bool = { _ in false }
    ) -> Bool {
        var isChanged = false
        for timer in messages(FieldNumber.timer) {
            func value(_ number: UInt64) -> UInt64 { timer[number]?.value ?? 0 }
            guard value(FieldNumber.ticks) > 0, value(FieldNumber.value.seconds) == 0,
                value(FieldNumber.value.nanoseconds) == 0,
                value(FieldNumber.interval.seconds) > 0 || value(FieldNumber.interval.nanoseconds) > 0,
                let field = timer[FieldNumber.value.nanoseconds], field.content.count == 1
            else { continue }
            bytes[field.content.lowerBound] = 1
            isChanged = true
        }
        for file in messages(FieldNumber.regular) {
            guard let flags = file[FieldNumber.flags]?.value, let size = file[FieldNumber.size],
                let now = currentSize(name(file)), now != size.value,
                isWriteOnly(flags) && now > size.value || isCompared(name(file))
            else { continue }
            bytes[size.tagOffset] = FieldNumber.unused << 3
            isChanged = true
        }
        return isChanged
    }
}
