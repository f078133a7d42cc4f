import AgentConfiguration
import JobModel
import ClusterState
import ControlMessages
import Glibc
import LinuxSystem
import Logging
import NIO
import Placement
import Raft
import Storage
import Synchronization
import Testing
import Transport

@testable import AgentTestSupport
@testable import Cluster

/// The fence: until when a node may run containers.
@Suite(.timeLimit(.minutes(5)))
struct LeaderFenceTests {
    private func withLease(_ body: (LeaseFile) throws -> Void) throws {
        let folder = "/tmp/godwit-fence-test-\(getpid())-\(UInt32.random(in: 0 ... .max))"
        try FileSystem.createFolder(folder, mode: 0o700)
        defer { try? FileSystem.removeAll(folder) }
        try body(LeaseFile(path: "\(folder)/lease"))
    }

    private static func fence(_ lease: LeaseFile, isAlone: Bool, _ timeout: Duration = .seconds(1000)) -> LeaderFence {
        LeaderFence(
            FencingConfiguration(partitionTimeout: timeout),
            lease: lease,
            isAlone: isAlone,
            logger: Bench().logger
        )
    }

    private static func until(_ lease: LeaseFile) throws -> Int64? {
        guard case .until(let nanoseconds) = try lease.read() else { return nil }
        return nanoseconds
    }

    @Test func singleNodeHasAnUnlimitedLease() throws {
        try withLease { lease in
            let fence = Self.fence(lease, isAlone: true)
            #expect(fence.mayRun && !fence.hasExpired)
            let written = try lease.read()
            #expect(written == .unlimited)
        }
    }

    @Test func oneAmongOthersHasNoRightBeforeTheFirstAnswerThatItHasApplied() throws {
        try withLease { lease in
            let fence = Self.fence(lease, isAlone: false)
            #expect(!fence.mayRun && fence.hasExpired)
            fence.update(isSingleNode: false, applied: 4, answer: (index: 5, sent: .now))
            #expect(!fence.mayRun, "what was decided up to entry 5 is not known here yet")
            #expect(try Self.until(lease) == nil)
            fence.update(isSingleNode: false, applied: 5)
            #expect(fence.mayRun && !fence.hasExpired)
            let left = try #require(try Self.until(lease)) - BootClock.nanoseconds()
            #expect(left > Duration.seconds(900).nanoseconds && left <= Duration.seconds(1000).nanoseconds)
        }
    }

    @Test func theRightCountsFromWhenItWasAskedFor() throws {
        try withLease { lease in
            let fence = Self.fence(lease, isAlone: false)
            fence.update(isSingleNode: false, applied: 9, answer: (index: 1, sent: .now - .seconds(1001)))
            #expect(!fence.mayRun && fence.hasExpired)
        }
    }

    @Test func leaseOfThePreviousAgentStaysValid() throws {
        try withLease { lease in
            try LeaseFile(path: lease.path).extend(until: .now + .seconds(500))
            let promised = try Self.until(lease)
            let fence = Self.fence(lease, isAlone: false)
            #expect(!fence.mayRun, "nothing new is begun before a leader was heard")
            #expect(!fence.hasExpired, "what runs may go on until then")
            fence.update(isSingleNode: false, applied: 1)
            #expect(try Self.until(lease) == promised)
        }
    }

    @Test func aLoweredTimeIsConfirmedOnlyWhenTheShimsHaveIt() throws {
        try withLease { lease in
            try lease.extend(until: .now + .seconds(9000))
            let fence = Self.fence(lease, isAlone: false)
            #expect(!fence.applySiteTimeout(.seconds(2000)))
            fence.update(isSingleNode: false, applied: 1, answer: (index: 1, sent: .now))
            #expect(fence.applySiteTimeout(.seconds(2000)))
            let left = try #require(try Self.until(lease)) - BootClock.nanoseconds()
            #expect((1500...2000).contains(left / 1_000_000_000))
        }
    }

    @Test func formerSingleNodeGetsAFullTimeoutToReachALeader() throws {
        try withLease { lease in
            let fence = Self.fence(lease, isAlone: true)
            fence.update(isSingleNode: false, applied: 1)
            #expect(!fence.mayRun && !fence.hasExpired)
            let left = try #require(try Self.until(lease)) - BootClock.nanoseconds()
            #expect(left > Duration.seconds(900).nanoseconds)
        }
    }

    @Test func aLeaseThatCannotBeWrittenIsLoggedOnce() throws {
        try withLease { lease in
            let bench = Bench()
            let broken = LeaseFile(path: lease.path + "/nowhere/lease")
            let fence = LeaderFence(FencingConfiguration(), lease: broken, isAlone: true, logger: bench.logger)
            fence.update(isSingleNode: true, applied: 1)
            #expect(bench.log.text.split(separator: "\n").count { $0.contains("lease.write.failed") } == 1)
        }
    }
}
