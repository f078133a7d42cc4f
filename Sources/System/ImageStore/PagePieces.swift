internal import Checkpointing

/// Encodes memory pages for a post-copy migration, with the same compression and checksums as a dump's files.
package enum PagePieces {
    /// Calls the blocking `read` on a worker thread and compresses its result; all-zero regions are omitted.
    package static func encode(_ read: @escaping @Sendable () throws -> [UInt8]) async throws -> [DumpPiece] {
        try await WorkerThreads.run { _ in try pieces(of: read(), at: 0) }
    }

    /// Compresses bytes into pieces whose offsets begin at `start`.
    static func pieces(of bytes: [UInt8], at start: Int) throws -> [DumpPiece] {
        let codec = try RegionCodec()
        var output = [UInt8](repeating: 0, count: ImageIndex.regionBytes)
        return unsafe output.withUnsafeMutableBytes { output in
            unsafe bytes.withUnsafeBytes { bytes in
                stride(from: 0, to: bytes.count, by: ImageIndex.regionBytes).compactMap { offset in
                    let end = min(offset + ImageIndex.regionBytes, bytes.count)
                    let raw = unsafe UnsafeRawBufferPointer(rebasing: bytes[offset..<end])
                    let encoded = unsafe codec.encode(raw, into: output)
                    let position = UInt64(start + offset)
                    return unsafe DumpPiece(file: 0, encoded, at: position, rawLength: raw.count, in: output)
                }
            }
        }
    }

    /// Decodes pieces into `byteCount` bytes; throws an `ImageStoreError` if they are corrupt.
    package static func decode(_ pieces: [DumpPiece], byteCount: Int) async throws -> [UInt8] {
        try await WorkerThreads.run { _ in
            let codec = try RegionCodec()
            var bytes = [UInt8](repeating: 0, count: byteCount)
            for piece in pieces {
                let region = piece.region
                guard region.isValid(inFileOf: UInt64(byteCount)) else {
                    throw ImageStoreError(.damaged, "The source sent pages that were not requested.")
                }
                try unsafe piece.stored.withUnsafeBytes { stored in
                    guard let presentData = unsafe codec.decode(stored, of: region) else {
                        throw ImageStoreError(
                            .damaged,
                            "Pages of a job's memory were corrupted in transit: their checksum differs."
                        )
                    }
                    unsafe bytes.withUnsafeMutableBytes { buffer in
                        let range = Int(region.rawOffset)..<Int(region.rawOffset + region.rawLength)
                        unsafe region.scatter(presentData, over: UnsafeMutableRawBufferPointer(rebasing: buffer[range]))
                    }
                }
            }
            return bytes
        }
    }
}

extension ImageRegion {
    /// Whether the region's length, offset and page bitmap are valid for a file of this length.
    func isValid(inFileOf length: UInt64) -> Bool {
        guard rawLength <= UInt64(ImageIndex.regionBytes), rawOffset <= length, rawLength <= length - rawOffset else {
            return false
        }
        let count = (rawLength + UInt64(ImageIndex.pageBytes) - 1) / UInt64(ImageIndex.pageBytes)
        return count >= 64 || pages >> count == 0
    }
}
