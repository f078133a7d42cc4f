import HTTPClient

/// Converts the `multipart/related` body of a DICOMweb study into a tar archive, a chunk at a time.
///
/// A part's size is known only at its end. The output therefore has gaps, into which the caller writes the headers.
struct StudyArchive: Sendable {
    private static let blockSize: Int64 = 512
    private static let partHeaderLimit = 64 << 10
    private static let partLimit = 500_000
    /// The size field of a tar header has 11 octal digits.
    private static let partSizeLimit: Int64 = 1 << 33

    private var reader: MultipartReader
    private var sizes: [Int64] = []

    init(contentType: String) throws {
        let fields = contentType.split(separator: ";").map { $0.drop(while: \.isWhitespace) }
        let parameter = fields.first { $0.lowercased().hasPrefix("boundary=") }
        guard let boundary = parameter?.dropFirst("boundary=".count).filter({ $0 != "\"" }), !boundary.isEmpty else {
            throw FileProblem("the response is not multipart; the server must support WADO-RS")
        }
        reader = MultipartReader(boundary: String(boundary), headerLimit: Self.partHeaderLimit)
    }

    /// Whether the closing delimiter has arrived, after at least one part.
    var isComplete: Bool { reader.isComplete && !sizes.isEmpty }

    /// Takes the next bytes of the body, and returns the next bytes of the archive.
    mutating func convert(_ bytes: [UInt8]) throws -> [UInt8] {
        guard !reader.isComplete else { return [] }
        var output: [UInt8] = []
        var sizes = exchange(&self.sizes, with: [])
        defer { self.sizes = sizes }
        do {
            try reader.feed(bytes) { event in
                switch event {
                case .part:
                    guard sizes.count < Self.partLimit else {
                        throw FileProblem("the study has over \(Self.partLimit) images")
                    }
                    output += Self.zeros(Self.padding(after: sizes.last ?? 0) + Self.blockSize)
                    sizes.append(0)
                case .data(let bytes):
                    let size = sizes.removeLast() + Int64(bytes.count)
                    guard size < Self.partSizeLimit else {
                        throw FileProblem("an image of the study has 8 GiB or more")
                    }
                    sizes.append(size)
                    output += bytes
                }
            }
        } catch is MultipartReader.LongHeader { throw FileProblem("the multipart response is invalid") }
        if reader.isComplete { output += Self.zeros(Self.padding(after: sizes.last ?? 0) + 2 * Self.blockSize) }
        return output
    }

    /// Calls `write` with each tar header and its offset in the archive.
    func forEachHeader(_ write: (Int64, [UInt8]) throws -> Void) rethrows {
        var offset: Int64 = 0
        for (number, size) in zip(1..., sizes) {
            try write(offset, Self.header(name: Self.padded(String(number), to: 6) + ".dcm", size: size))
            offset += Self.blockSize + size + Self.padding(after: size)
        }
    }

    /// The ustar header of a regular file (pax(1)).
    private static func header(name: String, size: Int64) -> [UInt8] {
        var block = zeros(blockSize)
        func put(_ text: String, at offset: Int) {
            block.replaceSubrange(offset..<offset + text.utf8.count, with: text.utf8)
        }
        func octal(_ number: Int64, _ width: Int) -> String { padded(String(number, radix: 8), to: width) + "\0" }
        let offsets = (mode: 100, checksum: 148, type: 156, magic: 257)
        put(name, at: 0)
        // The mode, owner, group, size and modification time.
        put([octal(0o644, 7), octal(0, 7), octal(0, 7), octal(size, 11), octal(0, 11)].joined(), at: offsets.mode)
        put(String(repeating: " ", count: 8), at: offsets.checksum)
        put("0", at: offsets.type)
        put("ustar\u{0}00", at: offsets.magic)
        put(octal(block.reduce(0) { $0 + Int64($1) }, 6), at: offsets.checksum)
        return block
    }

    private static func padded(_ digits: String, to width: Int) -> String {
        String(repeating: "0", count: width - digits.count) + digits
    }

    private static func padding(after size: Int64) -> Int64 { (blockSize - size % blockSize) % blockSize }
    private static func zeros(_ count: Int64) -> [UInt8] { [UInt8](repeating: 0, count: Int(count)) }
}
