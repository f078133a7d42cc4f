import JobModel
import ClusterState
import Testing

/// What an older member could not follow stays out of the log.
struct ObjectionTests {
    /// Nodes from n1 on that know these versions.
    private static func cluster(_ versions: Int...) -> Bench {
        var bench = Bench()
        // The oldest first, since the version never falls.
        for (place, speaks) in versions.enumerated().sorted(by: { $0.element < $1.element }) {
            bench.apply(announcing(place + 1, speaks))
        }
        return bench
    }

    private static func announcing(_ node: Int, _ speaks: Int) -> Command {
        .node(.registerNode(Bench.registration(node) { ($0.speaks, $0.version) = (speaks, "0.\(speaks)") }))
    }

    private static func submission(_ change: (inout JobSpecification) -> Void) -> Submission {
        let specification = Bench.specification("job", change)
        return Submission(id: Bench.id(1), specification: specification, submitter: Bench.user, time: Bench.start)
    }

    private static let withArguments = submission { $0.arguments = ["x"] }
    private static let withLargePages = Bench.registration(1) {
        $0.platform = NodePlatform(architecture: "arm64", features: ProcessorFeatures(), pageBytes: 65_536)
    }

    static var ofVersionSeven: [Command] {
        let (job, user, time, entry) = (Bench.id(1), Bench.user, Bench.start, Bench.running().entry(at: 3))
        let failure = RestoreFailure(
            job: job,
            incarnation: entry.incarnation,
            generation: entry.generation,
            reason: "Busy.",
            isDamaged: false,
            hasExternalCause: true,
            time: time
        )
        let imported = CheckpointImport(submission: withArguments, job: job, entry: entry, by: user, time: time)
        return [
            .job(.submit(withArguments)),
            .job(.requestResize(Resize(job: job, memory: .zero, by: user, time: time))),
            .checkpoint(.requestRestore(job: job, generation: .beginning, by: user, time: time)),
            .checkpoint(.restoreFailed(failure)),
            .checkpoint(.importCheckpoint(imported)),
        ]
    }

    @Test(arguments: ofVersionSeven)
    func whatIsNewWaitsForTheLastNode(command: Command) {
        var bench = Self.cluster(7, 6, 6)
        #expect(bench.state.versionRefusal(to: command)?.message.contains("nodes n2 (0.6), n3 (0.6) first") == true)
        bench.apply(Self.announcing(2, 7))
        #expect(bench.state.versionRefusal(to: command)?.message.contains("upgrade node n3 (0.6) first") == true)
        // One goes back before the last one comes.
        bench.apply(Self.announcing(1, 6))
        bench.apply(Self.announcing(3, 7))
        #expect(bench.state.versionRefusal(to: command)?.message.contains("upgrade node n1 (0.6) first") == true)
        bench.apply(Self.announcing(1, 7))
        #expect(bench.state.versionRefusal(to: command) == nil)
        #expect(ClusterState().versionRefusal(to: command) == nil, "an agent alone waits for nobody")
    }

    @Test func aNameThatWouldHaltANodeWaitsUntilThatIsLost() {
        var bench = Self.cluster(7, 5)
        let command = Command.migration(.migrationPrepared(job: Bench.id(1), number: 1, time: Bench.start))
        #expect(bench.state.versionRefusal(to: command)?.code == .conflict)
        #expect(bench.state.versionRefusal(to: .job(.submit(Self.submission { _ in }))) == nil)
        bench.lose(2, at: 1)
        #expect(bench.state.versionRefusal(to: command) == nil)
    }

    @Test func aShutdownIsReportedOnlyWhenEveryNodeKnowsIt() {
        let command = Command.job(
            .exited(
                job: Bench.id(1),
                incarnation: .init(rawValue: 1),
                exit: .shutdown,
                consumed: nil,
                time: Bench.start
            )
        )
        let (mixed, upgraded) = (Self.cluster(10, 9).state, Self.cluster(10, 10).state)
        #expect(mixed.versionRefusal(to: command) != nil)
        #expect(upgraded.versionRefusal(to: command) == nil)
    }

    @Test func manyNodesAreCounted() {
        let objection = Self.cluster(6, 6, 6, 6, 6, 6, 6).state.versionRefusal(to: .job(.submit(Self.withArguments)))
        #expect(objection?.message.contains("n5 (0.6) and 2 more first") == true)
    }

    @Test func aCommandThatAnOldLogAcceptedIsStillAccepted() {
        let both = Self.submission { ($0.network, $0.checkpoint.spaceLimit) = (.init(), .gibibytes(1)) }
        for (version, command) in [(5, Command.job(.submit(both))), (6, .node(.registerNode(Self.withLargePages)))] {
            var bench = Self.cluster(7, version)
            #expect(bench.state.apply(command).refusal == nil)
        }
    }

    @Test(arguments: ClusterState.oldestVersion...ClusterState.newestVersion)
    func anUpgradedNodeCanAlwaysSaySo(version: Int) {
        let registration = Self.withLargePages.reduced(to: version)
        #expect(Self.cluster(version, version).state.versionRefusal(to: .node(.registerNode(registration))) == nil)
        #expect((registration == Self.withLargePages) == (version >= 7))
    }
}
