import JobModel
import LinuxSystem
import Testing

@testable import Files

struct StorageShareTests {
    private let start = ContinuousClock.now
    private let reserve = DiskUse(bytes: 100, files: 10)

    private func refusal(_ share: StorageShare, of bytes: Int64, free: DiskUse) -> String? {
        share.refusal(of: bytes, by: UserID(rawValue: "ada"), free: free)
    }

    @Test func `A user gets three quarters of what is left, however often that is measured`() {
        let free = DiskUse(bytes: 500, files: 410)
        let first = StorageShare(stored: .zero, free: free, reserve: reserve, at: start)
        #expect(refusal(first, of: 300, free: free) == nil && refusal(first, of: 301, free: free) != nil)
        let stored = DiskUse(bytes: 200, files: 100)
        #expect(StorageShare(stored: stored, free: free - stored, reserve: reserve, at: start).floor == first.floor)
        #expect(refusal(first, of: 0, free: DiskUse(bytes: 500, files: 109))?.contains("too many files") == true)
    }

    @Test(arguments: [DiskUse(bytes: 40, files: 410), DiskUse(bytes: 500, files: 2)])
    func `A disk that something else has filled is not blamed on the user`(free: DiskUse) {
        let share = StorageShare(stored: DiskUse(bytes: 1, files: 1), free: free, reserve: reserve, at: start)
        #expect(refusal(share, of: 0, free: free)?.hasPrefix("the disk is full") == true)
        #expect(refusal(share, of: 0, free: free)?.contains("must stay free") == true)
    }

    @Test func `A share is measured again when it is old, or half of its headroom is used`() {
        let share = StorageShare(stored: .zero, free: DiskUse(bytes: 500, files: 410), reserve: reserve, at: start)
        #expect(share.isCurrent(free: DiskUse(bytes: 350, files: 410), at: start))
        #expect(!share.isCurrent(free: DiskUse(bytes: 349, files: 410), at: start))
        #expect(!share.isCurrent(free: DiskUse(bytes: 500, files: 410), at: start + .seconds(300)))
    }
}
