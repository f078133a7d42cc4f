import Checkpointing
import Testing

/// Parsing CRIU's list of open files, and patching only what would break a restore.
struct OpenFilesTests {
    /// `files.img` of CRIU 4.2 with a periodic timer of 10 ms that had expired once and was not read yet.
    static let timer =
        "194356543831305649000000080110011a430801100018002a0a0800100018002000280032062f74696d657238c6014098c52e50ed830258d3a1e9c1"
        + "0558c193db9b0f58dcb1dee50a58a7b9f7d00f5896ed87c80b2b000000080110021a2508021082800218002a0a0800100018002000280032092f6465"
        + "762f6e756c6c38ca0150b6431d00000008021003920116080310eccf0318818002220a08001000180020002800270000000811100462210804100"
        + "21a0a080010001800200028002001280130003800400048005080ade204"

    static func bytes(_ hex: String) -> [UInt8] {
        let digits = Array(hex)
        return stride(from: 0, to: digits.count, by: 2).compactMap { UInt8(String(digits[$0...$0 + 1]), radix: 16) }
    }

    /// Where two lists of the same length differ, and what the second one has there.
    private func changes(_ before: [UInt8], _ after: [UInt8]) -> [Int: UInt8] {
        #expect(before.count == after.count)
        return Dictionary(
            uniqueKeysWithValues: zip(before, after).enumerated().filter { $1.0 != $1.1 }.map { ($0, $1.1) }
        )
    }

    /// A list with one regular file, as CRIU writes it.
    private func list(path: String, flags: UInt8, size: UInt8) -> [UInt8] {
        let file = [0x08, 4, 0x10, flags, 0x18, 0, 0x32, UInt8(path.utf8.count)] + Array(path.utf8) + [0x40, size]
        let entry = [0x08, 1, 0x10, 4, 0x1A, UInt8(file.count)] + file
        return Self.bytes("1943565438313056") + [UInt8(entry.count), 0, 0, 0] + entry
    }

    @Test("a periodic timer that had expired goes on")
    func expiredTimer() throws {
        let before = Self.bytes(Self.timer)
        var files = try OpenFiles(before)
        #expect(files.prepareForRestore { _ in nil })
        // The nanoseconds that are left: after the key 0x40 of the timer's eighth field.
        let place = try #require(before.indices.last { before[$0...].starts(with: [0x40, 0, 0x48, 0, 0x50]) }) + 1
        #expect(changes(before, files.bytes) == [place: 1])
        #expect(!files.prepareForRestore { _ in nil }, "a second restore finds nothing to do")
    }

    @Test("a timer that was switched off, or has time left, stays as it is")
    func otherTimers() throws {
        for (place, value) in [(0x28, 0), (0x38, 3)] as [(UInt8, UInt8)] {
            var bytes = Self.bytes(Self.timer)
            let timer = try #require(bytes.indices.last { bytes[$0...].starts(with: [0x20, 1, 0x28, 1, 0x30]) })
            let field = try #require(bytes[timer...].firstIndex(of: place))
            bytes[field + 1] = value
            var files = try OpenFiles(bytes)
            #expect(!files.prepareForRestore { _ in nil })
        }
    }

    @Test(
        "a changed file size is accepted only for a write-only file that has grown",
        arguments: [
            (UInt8(1), UInt64(9), true), (1, 5, false), (1, 4, false), (0, 9, false), (2, 9, false),
        ]
    )
    func grownFile(flags: UInt8, sizeNow: UInt64, isTaken: Bool) throws {
        let before = list(path: "/out/data", flags: flags, size: 5)
        var files = try OpenFiles(before)
        #expect(files.prepareForRestore { $0 == "/out/data" ? sizeNow : nil } == isTaken)
        #expect(changes(before, files.bytes) == (isTaken ? [before.count - 2: 0x78] : [:]))
    }

    @Test("names that CRIU gave for the time of a dump are known")
    func temporaryNames() throws {
        #expect(
            try OpenFiles(list(path: "/tmp/link_remap.5", flags: 0, size: 0)).temporaryNames == ["/tmp/link_remap.5"]
        )
        #expect(try OpenFiles(list(path: "/link_remap.5/data", flags: 0, size: 0)).temporaryNames.isEmpty)
    }

    @Test("a truncated or foreign file is an error")
    func damage() {
        let whole = Self.bytes(Self.timer)
        for count in [0, 7, 10, 40, whole.count - 1] {
            #expect(throws: CRIUImageError.self, "\(count) bytes") { try OpenFiles(Array(whole[..<count])) }
        }
        #expect(throws: CRIUImageError.self) { try OpenFiles([UInt8](repeating: 0, count: 64)) }
    }
}
