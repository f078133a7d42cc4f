import Testing

@testable import Containers

struct CountedCopyTests {
    @Test(arguments: [
        ("bs=1M count=9", true), ("count=9 ibs=8192", true), ("bs=8k count=9 iflag=direct", true),
        ("bs=1M count=9 iflag=direct,fullblock", false), ("bs=1M", false), ("count=9", false), ("bs=4k count=9", false),
    ])
    func `Only a counted copy of large blocks loses bytes`(arguments: String, loses: Bool) {
        #expect(CountedCopy.losesBytes(arguments.split(separator: " ")) == loses)
    }
}
