/// The files of a manifest that a receiver lacks.
package struct Selection: Sendable, Equatable {
    /// The files' indices in the manifest, in ascending order.
    ///
    /// Empty files are never selected.
    package var indices: [Int]
    /// The number of bytes of the first file that the receiver already has.
    package var offset: Int64

    package init(indices: [Int], offset: Int64 = 0) {
        self.indices = indices
        self.offset = offset
    }

    /// Decodes the selection that a receiver sent, and throws if it does not match the manifest.
    package init(bitmap: [UInt8], offset: UInt64, in manifest: Manifest) throws {
        let entries = manifest.entries
        let indices = (0..<min(entries.count, bitmap.count * 8)).filter { bitmap[$0 / 8] & (1 << ($0 % 8)) != 0 }
        let firstSize: Int64 = indices.first.map { entries[$0].size } ?? 1
        guard indices.allSatisfy({ entries[$0].size > 0 }), offset < firstSize else {
            throw ContentError("the selection of files does not match the manifest")
        }
        self.init(indices: indices, offset: Int64(offset))
    }

    /// One bit for each entry, the least significant first.
    package var bitmap: [UInt8] {
        var bits = [UInt8](repeating: 0, count: (indices.last ?? 0) / 8 + 1)
        for index in indices { bits[index / 8] |= 1 << (index % 8) }
        return bits
    }

    /// The bytes to transfer.
    package func size(in manifest: Manifest) -> Int64 { indices.reduce(-offset) { $0 + manifest.entries[$1].size } }
}
