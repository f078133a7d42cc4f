import ControlMessages
import SwiftProtobuf
import Synchronization
import Testing

@testable import Control

struct LogMergerTests {
    @Test(arguments: [0, 3])
    func `Batches of several logs leave in the order of time`(tail: Int) async throws {
        let logs: [[[Double]]] = [[[1, 5], [6]], [], [[2], [3, 4, 8], [9]], [[7]]]
        let sent = Mutex<[Double]>([])
        let merger = LogMerger(sources: logs.count, tail: tail) { lines in
            await Task.yield()
            sent.withLock { $0 += lines.map(\.timeUnixSeconds) }
        }
        try await withThrowingDiscardingTaskGroup { group in
            for (source, batches) in logs.enumerated() {
                group.addTask {
                    for times in batches {
                        try await merger.add(times.map { time in .with { $0.timeUnixSeconds = time } }, from: source)
                    }
                    try await merger.close(source)
                }
            }
        }
        try await merger.finish()
        #expect(sent.withLock { $0 } == (1...9).suffix(tail == 0 ? 9 : tail).map { Double($0) })
    }
}
