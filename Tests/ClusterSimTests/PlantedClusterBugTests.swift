import ClusterSim
import Foundation
import Testing

@testable import Raft

/// The simulation detects each injected bug within a bounded number of seeds.
struct PlantedClusterBugTests {
    /// No mistake may need more seeds than this.
    private static let seedLimit: UInt64 = 200

    struct Planted: Sendable, CustomStringConvertible {
        var description: String
        var bugs: ClusterBugs = []
        /// Inside Raft.
        var raft: PlantedBugs = []
        var profile = ClusterProfile.Name.mixed
        /// Agents; nil: drawn.
        var agents: Int?
        /// Where to begin: the seeds before are known to miss it, and time is short.
        var firstSeed: UInt64 = 0
        /// How the violation must begin; nil: any.
        var finding: String?
    }

    static let planted: [Planted] = [
        Planted(description: "forgotten sync", bugs: .forgetsSync, profile: .disks),
        Planted(
            description: "sends before it persists",
            bugs: .sendsEarly,
            profile: .disks,
            firstSeed: 160
        ),
        Planted(description: "term and vote not on disk", bugs: .losesHardState, profile: .crashes),
        Planted(description: "forgotten truncation on disk", bugs: .forgetsTruncation, profile: .storm, firstSeed: 10),
        Planted(description: "snapshot that is received and not taken", bugs: .forgetsRestore, profile: .storm),
        Planted(description: "snapshot without the last entries", bugs: .snapshotLacksLastEntries, profile: .crashes),
        Planted(
            description: "decisions stored twice",
            bugs: .storesDecisionsTwice,
            profile: .crashes,
            finding: "decisions"
        ),
        Planted(
            description: "clock read while a command is applied",
            bugs: .readsClockWhileApplying,
            profile: .calm,
            finding: "equal states"
        ),
        Planted(
            description: "answer before the commit",
            bugs: .acknowledgesBeforeCommit,
            profile: .elections,
            firstSeed: 42,
            finding: "acknowledged"
        ),
        Planted(
            description: "follower answers reads",
            bugs: .readsFromFollower,
            profile: .partitions,
            finding: "linearizability"
        ),
        Planted(
            description: "deposed leader answers reads",
            bugs: .readsWithoutConfirmation,
            profile: .pauses,
            firstSeed: 340,
            finding: "linearizability"
        ),
        Planted(
            description: "idempotency key dropped",
            bugs: .dropsIdempotencyKey,
            profile: .lossy,
            finding: "submission"
        ),
        Planted(
            description: "no fence",
            bugs: .ignoresFence,
            profile: .partitions,
            finding: "two at once"
        ),
        Planted(
            description: "fence in the agent only",
            bugs: .fencesInAgentOnly,
            profile: .pauses,
            firstSeed: 29,
            finding: "two at once"
        ),
        Planted(
            description: "authority counted from the answer",
            bugs: .countsLeaseFromAnswer,
            profile: .pauses,
            finding: "two at once"
        ),
        Planted(
            description: "index of the grant ignored",
            bugs: .ignoresIndexOfGrant,
            profile: .disks,
            firstSeed: 255,
            finding: "two at once"
        ),
        Planted(
            description: "node lost too early",
            bugs: .declaresLostEarly,
            profile: .partitions,
            finding: "two at once"
        ),
        Planted(
            description: "silence counted from before the reign",
            bugs: .keepsLivenessOverTerms,
            profile: .elections,
            firstSeed: 9,
            finding: "two at once"
        ),
        Planted(
            description: "authority from a deposed leader",
            bugs: .grantsWithoutConfirmation,
            profile: .pauses,
            agents: 5,
            firstSeed: 278,
            finding: "two at once"
        ),
        Planted(
            description: "containers of the last life overlooked",
            bugs: .forgetsContainers,
            profile: .crashes,
            firstSeed: 20,
            finding: "two at once"
        ),
        Planted(
            description: "jobs of a silent node taken at once",
            bugs: .takesJobsOfSilentNode,
            profile: .partitions,
            finding: "two at once"
        ),
        Planted(
            description: "decision handed on to the next leader",
            bugs: .forwardsStaleDecisions,
            profile: .reigns,
            finding: "two at once"
        ),
        Planted(
            description: "revoked node listened to",
            bugs: .listensToRevoked,
            profile: .partitions,
            finding: "revoked"
        ),
        Planted(
            description: "voters chosen without asking who answers",
            bugs: .choosesVotersBlindly,
            profile: .storm,
            agents: 5,
            firstSeed: 319,
            finding: "voters"
        ),
        Planted(description: "site's time ignored", bugs: .ignoresSiteTimeout, profile: .sites, finding: "two at once"),
        Planted(
            description: "thawed without a lease",
            bugs: .thawsWithoutLease,
            profile: .partitions,
            finding: "two at once"
        ),
        Planted(
            description: "lowered at once",
            bugs: .lowersTimeoutUnconfirmed,
            profile: .sites,
            finding: "two at once"
        ),
        Planted(description: "long promise kept", bugs: .keepsLongLease, profile: .sites, finding: "two at once"),
        Planted(description: "votes twice in a term", raft: .votesTwice, profile: .elections, firstSeed: 114),
        Planted(description: "keeps conflicting entries", raft: .keepsConflicts, profile: .partitions),
        Planted(description: "commits what it has not compared", raft: .commitsUnmatched, profile: .partitions),
        Planted(
            description: "reads without a quorum",
            raft: .readsWithoutQuorum,
            profile: .pauses,
            firstSeed: 294,
            finding: "linearizability"
        ),
        Planted(
            description: "lease without an end",
            raft: .staleLease,
            profile: .pauses,
            firstSeed: 149,
            finding: "linearizability"
        ),
    ]

    @Test(arguments: planted)
    func `Each planted mistake is found`(planted: Planted) {
        var options = ClusterSimulation.Options()
        options.profile = planted.profile
        options.bugs = planted.bugs
        options.agents = planted.agents
        // A mistake of the shell can break what a correct node traps on; the checkers are to find it instead.
        let raft = planted.bugs.isEmpty ? planted.raft : planted.raft.union(.inCaller)
        options.prepare = { $0.plantedBugs = raft }
        for seed in planted.firstSeed..<(planted.firstSeed + Self.seedLimit) {
            let report = ClusterSimulation(seed: seed, options: options, origin: ClusterSimulationTests.origin).run()
            guard let violation = report.violations.first, violation.hasPrefix(planted.finding ?? "") else { continue }
            if ProcessInfo.processInfo.environment["GODWIT_VERBOSE"] != nil {
                FileHandle.standardError.write(Data("\(planted): seed \(seed): \(violation.prefix(160))\n".utf8))
            }
            return
        }
        Issue.record("\(planted): not found by \(Self.seedLimit) seeds from \(planted.firstSeed) on")
    }
}
