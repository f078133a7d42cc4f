import Checkpointing
import ClusterModel
import Foundation
import Testing

@testable import ImageStore

/// A dump that refers to pre-copied pages arrives unchanged, whatever the job did in between.
struct PreCopyTests {
    private let scratch: Scratch
    private let received: PreCopiedPages
    private let sender = PreCopySender { [] }

    init() throws {
        scratch = try Scratch()
        received = try PreCopiedPages(in: scratch.path, byteLimit: 4 << 20)
    }

    /// Pages that differ only in their last byte; the page 0 is all zeros.
    private func pages(_ names: some Sequence<UInt8>) -> [UInt8] {
        names.flatMap { [UInt8](repeating: 0, count: 4095) + [$0] }
    }

    private func dump(_ bytes: [UInt8], after sender: PreCopySender) async throws -> ([DumpPiece], DumpWriter) {
        try scratch.write(bytes, to: "from/pages-1.img")
        let reader = try DumpReader(imagesFolder: scratch("from"), layerArchive: nil)
        let delivered = sender.delivered(count: received.count)
        return (
            try await reader.pieces(from: 0, count: reader.regionCount, omitting: delivered),
            try DumpWriter(reader.files, imagesFolder: scratch("to"), layerArchive: scratch("layer.tar"))
        )
    }

    /// Returns the number of pages that were sent with the dump.
    private func transfer(_ bytes: [UInt8], after sender: PreCopySender) async throws -> Int {
        let (pieces, writer) = try await dump(bytes, after: sender)
        try await writer.write(pieces, preCopy: received)
        #expect(try Data(contentsOf: URL(filePath: scratch("to/pages-1.img"))) == Data(bytes))
        return pieces.reduce(0) { $0 + $1.region.pages.nonzeroBitCount }
    }

    @Test(arguments: 1...3 as ClosedRange<UInt64>)
    func `Only changed pages are sent again, wherever the others have moved`(seed: UInt64) async throws {
        try await received.append(sender.encode(pages(0...100)))
        try await received.append(sender.encode(pages(90...150)))
        #expect(received.count == 150)
        var generator = SeededGenerator(seed: seed)
        let moved = (0...170 as ClosedRange<UInt8>).shuffled(using: &generator)
        #expect(try await transfer(pages(1...70) + pages(moved) + [1, 2, 3], after: sender) == 21)
    }

    @Test func `Pages that were lost on the way are sent with the dump`() async throws {
        try await received.append(sender.encode(pages(1...10)))
        _ = try sender.encode(pages(11...15))
        await #expect(throws: ImageStoreError.self) { try await received.append(sender.encode(pages(16...20))) }
        #expect(try await transfer(pages(1...20), after: sender) == 10)
    }

    @Test func `Pages beyond the limit are refused`() async throws {
        let small = try PreCopiedPages(in: scratch.path, byteLimit: 4096)
        await #expect(throws: ImageStoreError.self) { try await small.append(sender.encode(pages(1...2))) }
    }

    @Test func `Invalid references are refused`() async throws {
        try await received.append(sender.encode(pages(1...2)))
        let (pieces, writer) = try await dump(pages(1...2), after: sender)
        await #expect(throws: ImageStoreError.self) { try await writer.write(pieces) }
        for references in [
            PageReferences(pages: 1, numbers: [2]), PageReferences(pages: 3, numbers: [0]),
            PageReferences(pages: 4, numbers: [0]),
        ] {
            var piece = pieces[0]
            piece.references = references
            await #expect(throws: ImageStoreError.self) { try await writer.write([piece], preCopy: received) }
        }
    }

    @Test func `The memory of a running process is read`() async throws {
        // dd holds one aligned block while it waits to write it into the pipe.
        try scratch.write(pages(1...255), to: "block")
        let output = Pipe()
        let process = Process()
        process.executableURL = URL(filePath: "/bin/dd")
        process.arguments = ["if=\(scratch("block"))", "bs=1M"]
        process.standardOutput = output
        try process.run()
        let pid = process.processIdentifier
        defer { kill(pid, SIGKILL) }
        _ = try output.fileHandleForReading.read(upToCount: 1)
        let sender = PreCopySender { [pid, .max] }
        while let pieces = try await sender.nextPieces(count: 3) { try await received.append(pieces) }
        #expect(try await transfer(pages(1...255), after: sender) == 0)
    }
}
