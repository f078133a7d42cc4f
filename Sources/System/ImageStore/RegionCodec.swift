internal import CLZ4
internal import COpenSSL
package import Checkpointing
internal import Glibc
internal import LinuxSystem

/// Compresses and decompresses regions; each thread has its own instance.
///
/// All-zero pages are omitted. The other, "present" pages are packed into one LZ4 block, or stored uncompressed if LZ4
/// saves less than 1/32.
@safe package final class RegionCodec {
    /// The result of encoding one region.
    package struct Encoded: Sendable, Equatable {
        package var encoding: ImageRegion.Encoding
        /// The bitmap of nonzero pages.
        package var pages: UInt64
        /// The bitmap of the pages in the output; the other nonzero pages are already stored.
        package var storedPages: UInt64
        /// The length of the output, which never exceeds the input's; 0 for an all-zero region.
        package var storedLength: Int
        /// The XXH64 of the stored bytes; 0 if nothing is stored.
        package var checksum: UInt64
        package var contentHash: ContentHash?
        /// Whether the same content is stored already, so that nothing was written.
        package var isDuplicate = false
    }

    private let acceleration: Int32
    private let hasher: ContentHasher?
    private let packed: UnsafeMutableRawBufferPointer
    private let zeroPage: UnsafeMutableRawBufferPointer

    /// Makes a codec with its scratch memory of 260 KiB.
    package init(acceleration: Int = 1, contentHashes: Bool = false) throws {
        self.acceleration = Int32(clamping: acceleration)
        hasher = contentHashes ? try ContentHasher() : nil
        unsafe packed = .allocate(byteCount: ImageIndex.regionBytes, alignment: 64)
        unsafe zeroPage = .allocate(byteCount: ImageIndex.pageBytes, alignment: 64)
        unsafe zeroPage.initializeMemory(as: UInt8.self, repeating: 0)
    }

    deinit {
        unsafe packed.deallocate()
        unsafe zeroPage.deallocate()
    }

    /// Encodes 1 to 262,144 bytes into `output`, which must be at least as large.
    ///
    /// It skips the whole region if `isKnown` recognizes its content hash, and otherwise skips the pages in the bitmap
    /// that `knownPages` returns.
    package func encode(
        _ raw: UnsafeRawBufferPointer,
        into output: UnsafeMutableRawBufferPointer,
        isKnown: (ContentHash) -> Bool = { _ in false },
        knownPages: (_ nonzeroPages: UInt64) -> UInt64 = { _ in 0 }
    ) -> Encoded {
        precondition((1...ImageIndex.regionBytes).contains(raw.count) && output.count >= raw.count)
        let pages = unsafe presentPages(raw)
        guard pages != 0, let target = output.baseAddress else {
            return Encoded(encoding: .zero, pages: 0, storedPages: 0, storedLength: 0, checksum: 0)
        }
        var presentData = unsafe pack(raw, pages: pages)
        let hash = unsafe hasher?.hash(pages: pages, rawLength: raw.count, presentData: presentData)
        if let hash, isKnown(hash) {
            return Encoded(
                encoding: .raw,
                pages: pages,
                storedPages: 0,
                storedLength: 0,
                checksum: 0,
                contentHash: hash,
                isDuplicate: true
            )
        }
        let storedPages = pages & ~knownPages(pages)
        guard storedPages != 0 else {
            return Encoded(
                encoding: .raw,
                pages: pages,
                storedPages: 0,
                storedLength: 0,
                checksum: 0,
                contentHash: hash
            )
        }
        if storedPages != pages { unsafe presentData = pack(raw, pages: storedPages) }
        let limit = presentData.count - max(1, presentData.count / 32)
        let compressed = unsafe LZ4_compress_fast(
            presentData.baseAddress?.assumingMemoryBound(to: CChar.self),
            target.assumingMemoryBound(to: CChar.self),
            Int32(presentData.count),
            Int32(limit),
            acceleration
        )
        let encoding: ImageRegion.Encoding
        let length: Int
        if compressed > 0 {
            encoding = .lz4
            length = Int(compressed)
        } else {
            unsafe output.copyMemory(from: presentData)
            encoding = .raw
            length = presentData.count
        }
        return Encoded(
            encoding: encoding,
            pages: pages,
            storedPages: storedPages,
            storedLength: length,
            checksum: unsafe XXHash64.hash(UnsafeRawBufferPointer(rebasing: output[..<length])),
            contentHash: hash
        )
    }

    /// Verifies and decodes the stored bytes of a nonzero region; nil if they are corrupt.
    ///
    /// The result is the present pages, one after the other, valid until the next call.
    package func decode(_ stored: UnsafeRawBufferPointer, of region: ImageRegion) -> UnsafeRawBufferPointer? {
        guard stored.count == Int(region.storedLength), unsafe XXHash64.hash(stored) == region.checksum else {
            return nil
        }
        return unsafe unpack(stored, of: region)
    }

    /// Decompresses a region whose stored bytes have already been verified.
    func unpack(_ content: UnsafeRawBufferPointer, of region: ImageRegion) -> UnsafeRawBufferPointer? {
        guard let extent = region.extent else { return nil }
        return unsafe unpack(content, of: extent)
    }

    /// Decompresses an extent whose stored bytes have already been verified.
    func unpack(_ content: UnsafeRawBufferPointer, of extent: StoredExtent) -> UnsafeRawBufferPointer? {
        let contentLength = Int(extent.contentLength)
        guard unsafe contentLength <= packed.count else { return nil }
        switch extent.encoding {
        case .zero, .composed: return nil
        case .raw: return unsafe content.count == contentLength ? content : nil
        case .lz4:
            let count = unsafe LZ4_decompress_safe(
                content.baseAddress?.assumingMemoryBound(to: CChar.self),
                packed.baseAddress?.assumingMemoryBound(to: CChar.self),
                Int32(content.count),
                Int32(contentLength)
            )
            return count == contentLength ? unsafe UnsafeRawBufferPointer(rebasing: packed[..<contentLength]) : nil
        }
    }

    private func presentPages(_ raw: UnsafeRawBufferPointer) -> UInt64 {
        guard let base = raw.baseAddress, let zeros = unsafe zeroPage.baseAddress else { return 0 }
        var pages: UInt64 = 0
        var page = 0
        var position = 0
        while position < raw.count {
            let length = min(ImageIndex.pageBytes, raw.count - position)
            if unsafe memcmp(base + position, zeros, length) != 0 { pages |= 1 << UInt64(page) }
            position += length
            page += 1
        }
        return pages
    }

    /// Concatenates the selected pages, without copying if all pages are selected.
    private func pack(_ raw: UnsafeRawBufferPointer, pages: UInt64) -> UnsafeRawBufferPointer {
        let pageCount = (raw.count + ImageIndex.pageBytes - 1) / ImageIndex.pageBytes
        if pages.nonzeroBitCount == pageCount { return unsafe raw }
        guard let source = raw.baseAddress, let target = unsafe packed.baseAddress else { return unsafe raw }
        var length = 0
        ImageRegion.forEachRun(of: pages, rawLength: raw.count) { offset, count in
            unsafe memcpy(target + length, source + offset, count)
            length += count
        }
        return unsafe UnsafeRawBufferPointer(rebasing: packed[..<length])
    }
}

extension ImageRegion {
    /// Calls `body` with offset and length of each run of present pages, in order.
    static func forEachRun<Failure: Error>(
        of pages: UInt64,
        rawLength: Int,
        _ body: (_ offset: Int, _ count: Int) throws(Failure) -> Void
    ) throws(Failure) {
        var rest = pages
        while rest != 0 {
            let first = rest.trailingZeroBitCount
            let run = (~(rest >> UInt64(first))).trailingZeroBitCount
            let end = min(rawLength, (first + run) * ImageIndex.pageBytes)
            try body(first * ImageIndex.pageBytes, end - first * ImageIndex.pageBytes)
            rest = first + run >= 64 ? 0 : (rest >> UInt64(first + run)) << UInt64(first + run)
        }
    }

    /// Copies packed pages to their offsets in a region-sized buffer, leaving the gaps unchanged.
    func scatter(_ presentData: UnsafeRawBufferPointer, over bytes: UnsafeMutableRawBufferPointer) {
        var position = 0
        Self.forEachRun(of: pages, rawLength: Int(rawLength)) { offset, count in
            unsafe UnsafeMutableRawBufferPointer(rebasing: bytes[offset..<offset + count])
                .copyMemory(from: UnsafeRawBufferPointer(rebasing: presentData[position..<position + count]))
            position += count
        }
    }

    /// Writes packed pages at their offsets in a file, leaving the gaps as holes.
    func scatter(_ presentData: UnsafeRawBufferPointer, over file: PositionedFile) throws(SystemError) {
        var position = 0
        try Self.forEachRun(of: pages, rawLength: Int(rawLength)) { (offset, count) throws(SystemError) in
            let run = unsafe UnsafeRawBufferPointer(rebasing: presentData[position..<position + count])
            try unsafe file.write(run, at: rawOffset + UInt64(offset))
            position += count
        }
    }
}

/// SHA-256 through libcrypto, which uses the processor's own instructions where it has them.
@safe final class ContentHasher {
    private let context: OpaquePointer

    init() throws {
        guard let context = unsafe EVP_MD_CTX_new() else {
            throw ImageStoreError(.system, "libcrypto has no memory for a digest.")
        }
        unsafe self.context = context
    }

    deinit { unsafe EVP_MD_CTX_free(context) }

    /// Hashes the page bitmap, the 32-bit length (both little-endian) and the nonzero pages.
    func hash(pages: UInt64, rawLength: Int, presentData: UnsafeRawBufferPointer) -> ContentHash? {
        var word = pages.littleEndian
        var length = UInt32(rawLength).littleEndian
        var words: [4 of UInt64] = [0, 0, 0, 0]
        let isDone = unsafe withUnsafeMutableBytes(of: &words) { digest in
            unsafe EVP_DigestInit_ex(context, EVP_sha256(), nil) == 1
                && EVP_DigestUpdate(context, &word, 8) == 1
                && EVP_DigestUpdate(context, &length, 4) == 1
                && EVP_DigestUpdate(context, presentData.baseAddress, presentData.count) == 1
                && EVP_DigestFinal_ex(context, digest.bindMemory(to: UInt8.self).baseAddress, nil) == 1
        }
        guard isDone else { return nil }
        return ContentHash(
            words: [
                UInt64(littleEndian: words[0]), UInt64(littleEndian: words[1]), UInt64(littleEndian: words[2]),
                UInt64(littleEndian: words[3]),
            ]
        )
    }
}
