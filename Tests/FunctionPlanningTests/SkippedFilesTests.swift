import ClusterState
import FunctionPlanning
import JobModel
import Testing

struct SkippedFilesTests {
    private func file(_ name: String, at seconds: Double) -> SourceObject {
        SourceObject(name: name, version: "1", size: .zero, arrivalTime: Timestamp(seconds: seconds))
    }

    @Test(arguments: FunctionTrigger.ExistingFilePolicy.allCases)
    func `Each file without a call is named with its cause`(existing: FunctionTrigger.ExistingFilePolicy) {
        var trigger = FunctionTrigger(.folder(path: "/in"))
        trigger.suffixes = [".dcm"]
        trigger.existing = existing
        var handled = HandledObjects()
        for number in 10...30 { handled.insert(.init(file("\(number).dcm", at: Double(number))), limit: 10) }
        var listing = Listing(of: trigger, handled: handled, watchedSince: Timestamp(seconds: 5))
        listing.add([file("late.dcm", at: 1), file("30.dcm", at: 30)])
        listing.add(["X.DCM", "../x.dcm", "29.dcm", "x.png", "new.dcm"].map { file($0, at: 40) })
        let expected: [SkippedFiles.Cause: [String]] = [
            existing == .skip ? .existing : .forgotten: ["late.dcm"], .suffixCase: ["X.DCM"], .name: ["../x.dcm"],
            .sameVersion: ["29.dcm"], .suffix: ["x.png"],
        ]
        #expect(Dictionary(uniqueKeysWithValues: listing.skipped.groups.map { ($0.cause, $0.names) }) == expected)
    }

    @Test func `A recreated file gets one call, and a change of its mode gets none`() {
        var world = FunctionWorld()
        for (created, changed, calls) in [(1.0, 2.0, 1), (1, 3, 1), (4, 5, 2), (5, 5, 2), (4, 6, 2), (7, 7, 3)] {
            world.source["a"] = file("a", at: changed)
            world.source["a"]?.creationTime = Timestamp(seconds: created)
            world.drain()
            #expect(world.called.count == calls)
        }
    }
}
