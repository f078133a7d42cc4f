/// An EROFS image with one folder of empty files that have chosen inode numbers.
///
/// An inode's number in EROFS is its position, in units of 32 bytes. So the image is a large, sparse file.
struct InodeImage {
    /// The parts of the image to write; the rest is zeros.
    private(set) var extents: [(offset: Int64, bytes: [UInt8])] = []

    /// The most files whose directory entries fit into one block.
    static let fileLimit = 64
    /// The usable inode numbers: 0 is the root folder, and larger ones would exceed the maximum file size of ext4.
    static let numbers: Range<UInt64> = 1..<1 << 38

    /// Builds the image from names of at most 48 bytes and their distinct inode numbers.
    ///
    /// Older kernels need `blockBytes` to be the page size.
    init(files: [String: UInt64], blockBytes: Int) {
        // Block 0 has the superblock, block 1 the folder's entries, and the inodes follow.
        let block = UInt64(blockBytes)
        let blockCount = 3 + (files.values.max() ?? 0) * 32 / block
        add([0], at: blockCount * block - 1)
        let erofsMagic: UInt64 = 0xE0F5_E1E2
        let superblockOffset: UInt64 = 1024
        // magic, checksum and features, log2 of the block size, root inode
        var superblock = Self.fields((erofsMagic, 4), (0, 8), (UInt64(block.trailingZeroBitCount), 1), (0, 3))
        // inode count, build time, block count, first block of the inodes
        superblock += Self.fields((UInt64(files.count + 1), 8), (0, 12), (blockCount, 4), (2, 4))
        add(superblock, at: superblockOffset)

        let entries = files.merging([".": 0, "..": 0]) { $1 }.sorted { $0.key < $1.key }
        var table: [UInt8] = []
        var names: [UInt8] = []
        for (name, number) in entries {
            let nameOffset = UInt64(12 * entries.count + names.count)
            // A 12-byte `erofs_dirent`: inode number, name offset, file type (1 is a file, 2 a folder).
            table += Self.fields((number, 8), (nameOffset, 2), (number == 0 ? 2 : 1, 2))
            names += name.utf8
        }
        add(table + names, at: block)
        add(Self.inode(mode: 0o040755, links: 2, size: table.count + names.count), at: 2 * block)
        for number in files.values { add(Self.inode(mode: 0o100600, links: 1, size: 0), at: 2 * block + number * 32) }
    }

    private mutating func add(_ bytes: [UInt8], at offset: UInt64) { extents.append((Int64(offset), bytes)) }

    /// Encodes an `erofs_inode_compact` (format, mode, links, size, reserved, data block) whose data is in block 1.
    private static func inode(mode: UInt64, links: UInt64, size: Int) -> [UInt8] {
        fields((0, 4), (mode, 2), (links, 2), (UInt64(size), 4), (0, 4), (1, 4))
    }

    /// Little-endian values, each with its length in bytes.
    private static func fields(_ values: (UInt64, Int)...) -> [UInt8] {
        values.flatMap { value, length in (0..<length).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) } }
    }
}
