internal import Checkpointing
internal import Synchronization

/// The source's side of a pre-copy: sends a running job's pages, and recognizes them in its later dump.
///
/// Pages are numbered in the order of sending, and recognized by their content. A page that the job changes meanwhile
/// is therefore simply sent again, and the kernel need not track writes.
package final class PreCopySender: Sendable {
    /// The pages that the destination has confirmed.
    package struct DeliveredPages: Sendable {
        fileprivate let key: [UInt8]
        fileprivate let numbers: [UInt128: UInt32]
        fileprivate let count: Int

        /// Finds the pages of a region that need not be sent.
        func references(in region: UnsafeRawBufferPointer) throws -> PageReferences {
            let fingerprinter = try PageFingerprinter(key: key)
            var found = PageReferences()
            for index in 0..<region.count / ImageIndex.pageBytes {
                let fingerprint = try unsafe fingerprinter.fingerprint(PreCopySender.page(index, of: region))
                guard let number = numbers[fingerprint], number < count else { continue }
                found.pages |= 1 << UInt64(index)
                found.numbers.append(number)
            }
            return found
        }
    }

    private let key = PageFingerprinter.makeKey()
    private let memory: Mutex<RunningMemory>
    private let numbers = Mutex<[UInt128: UInt32]>([:])

    /// Creates a sender; `processes` returns the current PIDs of the job's container.
    package init(processes: @escaping @Sendable () -> [Int32]) { memory = Mutex(RunningMemory(of: processes)) }

    /// The uncompressed size of the pages that have been encoded so far.
    package var byteCount: Int { numbers.withLock { $0.count } * ImageIndex.pageBytes }

    /// Returns the first `count` pages, which the destination has confirmed.
    ///
    /// After an interrupted transfer, `count` may be less than the number of pages sent.
    package func delivered(count: Int) -> DeliveredPages {
        DeliveredPages(key: key, numbers: numbers.withLock { $0 }, count: count)
    }

    /// Reads and encodes up to `count` further regions; nil at the end.
    package func nextPieces(count: Int) async throws -> [DumpPiece]? {
        try await WorkerThreads.run { [self] _ in
            try memory.withLock { $0.next(upTo: count * ImageIndex.regionBytes) }.map(encode)
        }
    }

    /// Encodes the pages that are new; a piece's offset is the size of all pages before it.
    func encode(_ bytes: [UInt8]) throws -> [DumpPiece] {
        let offset = byteCount
        let fingerprinter = try PageFingerprinter(key: key)
        let zeros = [UInt8](repeating: 0, count: ImageIndex.pageBytes)
        let zeroFingerprint = try unsafe zeros.withUnsafeBytes { try unsafe fingerprinter.fingerprint($0) }
        var newPages: [UInt8] = []
        newPages.reserveCapacity(bytes.count)
        try unsafe bytes.withUnsafeBytes { bytes in
            for index in 0..<bytes.count / ImageIndex.pageBytes {
                let page = unsafe Self.page(index, of: bytes)
                let fingerprint = try unsafe fingerprinter.fingerprint(page)
                if fingerprint != zeroFingerprint, add(fingerprint) { unsafe newPages.append(contentsOf: page) }
            }
        }
        return try PagePieces.pieces(of: newPages, at: offset)
    }

    /// Assigns the next number to a page; returns false if an identical page already has a number.
    ///
    /// This happens, for example, with the pages that forked processes share.
    private func add(_ fingerprint: UInt128) -> Bool {
        numbers.withLock { numbers in
            guard numbers[fingerprint] == nil else { return false }
            numbers[fingerprint] = UInt32(numbers.count)
            return true
        }
    }

    private static func page(_ index: Int, of bytes: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        let start = index * ImageIndex.pageBytes
        return unsafe UnsafeRawBufferPointer(rebasing: bytes[start..<start + ImageIndex.pageBytes])
    }
}

/// The pages of a region that the destination takes from its pre-copy.
package struct PageReferences: Sendable, Equatable {
    /// The bitmap of these pages in the region.
    package var pages: UInt64
    /// The sequence number of each of these pages in the pre-copy, starting with the bitmap's lowest set bit.
    package var numbers: [UInt32]

    package init(pages: UInt64 = 0, numbers: [UInt32] = []) {
        self.pages = pages
        self.numbers = numbers
    }
}
