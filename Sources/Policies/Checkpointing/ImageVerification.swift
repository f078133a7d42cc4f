/// A corrupt region of a checkpoint.
package struct DamagedRegion: Sendable, Equatable {
    /// The image file that contains the region.
    package var file: String
    /// The region's index in the file.
    package var region: Int
    /// The region's offset in the file.
    package var offset: UInt64
    /// The region's uncompressed length.
    package var length: UInt64

    package init(file: String, region: Int, offset: UInt64, length: UInt64) {
        self.file = file
        self.region = region
        self.offset = offset
        self.length = length
    }
}

/// The result of verifying every byte of a checkpoint.
package struct ImageVerification: Sendable, Equatable {
    /// The first damaged regions, by file and number; at most `listedRegionLimit`.
    package var damagedRegions: [DamagedRegion]
    /// The total number of damaged regions.
    package var damagedCount: Int
    /// A description of the corruption, or nil if the checkpoint is intact.
    package var problem: String?

    /// The most regions listed in `damagedRegions`.
    package static let listedRegionLimit = 64

    package init(damagedRegions: [DamagedRegion] = [], damagedCount: Int = 0, problem: String? = nil) {
        self.damagedRegions = damagedRegions
        self.damagedCount = damagedCount
        self.problem = problem
    }
}

/// The progress of verifying a checkpoint.
package struct VerificationProgress: Sendable, Equatable {
    /// The stored bytes verified so far.
    package var checkedBytes: UInt64
    /// The stored bytes in total.
    package var totalBytes: UInt64
    package init(checkedBytes: UInt64, totalBytes: UInt64) {
        self.checkedBytes = checkedBytes
        self.totalBytes = totalBytes
    }
}
