import ClusterState
import Foundation
import JobModel
import Testing

/// Olga owns `scans`, which stays at the site north.
///
/// Ada reads it as a member of the account `lab`.
struct DatasetTests {
    private static let (olga, lab) = (UserID(rawValue: "olga"), AccountID(rawValue: "lab"))
    private static let scans = DatasetID(rawValue: "scans")
    private static let north = [SiteID(rawValue: "north")]
    private static let time = Bench.start
    private var flow = FlowTests()
    private var state: ClusterState { flow.bench.state }

    init() {
        apply(.node(.registerNode(Bench.registration(1) { $0.speaks = 10 })))
        apply(Self.members([Bench.user]))
        let dataset = Dataset(name: Self.scans, owner: Self.olga, created: Self.time, sites: Self.north)
        apply(.dataset(.createDataset(dataset, first: Self.version("1"))))
        apply(Self.grant)
    }

    private static let grant = manage(.grant(DatasetGrant(.read, to: .account(name: lab), until: Bench.at(100))))
    private static let revocation = manage(.revoke(.account(name: lab)))
    private static let withdrawal = manage(.withdraw(versions: [1], successor: nil))

    private static func members(_ users: [UserID]) -> Command {
        .share(.setAccountShare(ShareAccount(name: lab, members: users), by: olga, time: time))
    }

    private static func manage(_ change: DatasetChange, of name: String = "scans", by user: UserID = olga) -> Command {
        .dataset(.manageDataset(change, name: DatasetID(rawValue: name), by: user, isAdministrator: false, time: time))
    }

    private static func version(_ digit: Character) -> NewDatasetVersion {
        let content = DatasetContent(manifest: String(repeating: digit, count: 64), size: .bytes(1), fileCount: 1)
        return NewDatasetVersion(content, holder: Bench.node)
    }

    private static func update(_ name: String = "scans", by user: UserID = olga) -> Command {
        .dataset(.addDatasetVersion(version("2"), name: DatasetID(rawValue: name), by: user, time: time))
    }

    @discardableResult
    private mutating func apply(_ command: Command) -> Acceptance? { flow.bench.apply(command) }

    private mutating func job(
        _ name: String,
        reads input: String = "scans",
        writes: Bool = false,
        after other: String? = nil,
        _ change: (inout JobSpecification) -> Void = { _ in }
    ) throws -> Submission {
        try flow.submission(name, after: other.map { [($0, .success)] } ?? []) {
            $0.datasets = DatasetReference(text: input).map { [DatasetUse($0, target: "/data")] }
            if writes { $0.files.output = JobOutput(.dataset(DatasetID(rawValue: name))) }
            change(&$0)
        }
    }

    private mutating func submit(_ job: Submission) { flow.submit(job) }

    private mutating func start(_ name: String) throws {
        let id = try flow[name].id
        apply(.job(.assign(job: id, node: Bench.node, reason: "It fits.", time: Self.time)))
        try flow.run(name, code: nil)
        apply(.job(.started(job: id, incarnation: try flow[name].incarnation, time: Self.time)))
    }

    @Test mutating func anIncompleteVersionIsReadOnlyByItsNumber() throws {
        apply(.node(.registerNode(Bench.registration(1) { $0.speaks = 12 })))
        submit(try job("fit", writes: true))
        try start("fit")
        apply(try output(of: "fit", isIncomplete: true))
        let name = DatasetID(rawValue: "fit")
        let first = try #require(state.datasets[name])
        #expect(throws: Refusal.self) { try first.usableVersion(nil) }
        #expect(try first.usableVersion(1).isIncomplete == true)
        apply(try output(of: "fit"))
        apply(try output(of: "fit", isIncomplete: true))
        #expect(state.datasets[name]?.versions.count == 3)
        #expect(state.datasets[name]?.newestUsable?.id.number == 2)
    }

    private func output(of name: String, isIncomplete: Bool? = nil) throws -> Command {
        let job = try flow[name]
        return .dataset(
            .addDatasetOutput(
                Self.version("a").content,
                job: job.id,
                incarnation: job.incarnation,
                time: Self.time,
                isIncomplete: isIncomplete
            )
        )
    }

    private mutating func derive(_ name: String, from input: String) throws {
        submit(try job(name, reads: input, writes: true))
        try start(name)
        apply(try output(of: name))
        try flow.run(name)
    }

    private func pins(_ names: String...) throws -> [String?] {
        try names.map { try flow[$0].datasets?.inputs.first?.description }
    }

    private subscript(name: String) -> DatasetVersion? { state.datasets[DatasetID(rawValue: name)]?.versions.last }

    @Test mutating func aResultInDoubtIsTheNewestVersionOnlyOnceItIsAccepted() throws {
        apply(.node(.registerNode(Bench.registration(1) { $0.speaks = 12 })))
        submit(try job("model", writes: true))
        try start("model")
        let id = try flow["model"].id
        apply(.report(of: id, at: 0))
        apply(try output(of: "model"))
        try flow.run("model")
        #expect(state.datasets[DatasetID(rawValue: "model")]?.newestUsable == nil)
        apply(.accept(id))
        apply(.complete(id))
        #expect(state.datasets[DatasetID(rawValue: "model")]?.newestUsable?.id.number == 1)
    }

    @Test(arguments: [
        revocation, withdrawal, members([]), manage(.remove(version: nil)),
        Command.user(.disableUser(Bench.user, isDisabled: true, by: olga, time: time)),
        Command.dataset(.expireDatasetGrants(time: Bench.at(100))),
    ])
    mutating func theEndOfAccessFailsJobsAndDeletesCheckpoints(command: Command) throws {
        submit(try job("runs", writes: true))
        submit(try job("array") { $0.array = .init(indices: .init(count: 10)) })
        try start("runs")
        flow.bench.checkpoint(at: 1)
        apply(command)
        _ = flow.bench.refusal(try output(of: "runs"))
        flow.bench.exited(.exited(code: 0), at: 101)
        let record = flow.bench.job
        #expect(record.state == .failed && record.checkpoints.good.isEmpty && state.liveJobCount == 0)
        #expect(state.refusal(ofDataOf: record, to: Bench.user, at: Self.time) != nil)
        let next = try job("next")
        _ = flow.bench.refusal(.job(.submit(next)))
    }

    @Test(arguments: [(revocation, true), (withdrawal, false)])
    mutating func aCheckpointIsLockedWithoutAGrantAndDeletedByAWithdrawal(command: Command, isKept: Bool) throws {
        apply(.node(.registerNode(Bench.registration(1))))
        submit(try job("runs"))
        try start("runs")
        flow.bench.checkpoint(at: 1)
        apply(command)
        flow.bench.exited(.exited(code: 0), at: 2)
        #expect(flow.bench.job.keepsCheckpoint == isKept)
        let continuation = Command.checkpoint(
            .continueJob(Continuation(job: Bench.id(1), by: Bench.user, time: Self.time))
        )
        _ = flow.bench.refusal(continuation)
        guard isKept else { return }
        apply(Self.grant)
        apply(continuation)
        #expect(flow.bench.job.checkpoints.resumption != nil)
        try flow.cancel("runs")
        apply(Self.withdrawal)
        #expect(!flow.bench.job.keepsCheckpoint)
    }

    @Test mutating func aReaderCanOnlyRead() throws {
        let stolen = Dataset(name: Self.scans, owner: Bench.user, created: Self.time)
        let changes: [DatasetChange] = [
            .grant(DatasetGrant(.write, to: .user(name: Bench.user))), .release(version: 1), .remove(version: nil),
            .withdraw(versions: nil, successor: nil),
        ]
        var commands: [Command] = changes.map { Self.manage($0, by: Bench.user) }
        commands += [Self.update(by: Bench.user), .job(.submit(try job("scans", writes: true)))]
        for command in commands { #expect(flow.bench.refusal(command)?.reason?.code == .datasetDenied) }
        apply(Self.manage(.remove(version: nil)))
        _ = flow.bench.refusal(.dataset(.createDataset(stolen, first: nil)))
    }

    @Test mutating func restrictionsAndWithdrawalsPassThroughRemovedDatasets() throws {
        for (name, input) in [("clean", "scans"), ("features", "clean"), ("model", "features")] {
            try derive(name, from: input)
        }
        apply(Self.manage(.remove(version: nil), of: "clean", by: Bench.user))
        #expect(try self["model"]?.sites == Self.north && flow["model"].specification.allowedSites == Self.north)
        _ = flow.bench.refusal(Self.manage(.release(version: 1), of: "model", by: Bench.user))
        apply(Self.manage(.release(version: 1), of: "model"))
        #expect(self["model"]?.sites == nil && self["features"]?.sites == Self.north)
        apply(Self.withdrawal)
        #expect(self["model"]?.withdrawal?.source.name == Self.scans && self["scans"]?.holders == [])
        let counts = [0, 1e7].map { state.datasets.notices(for: Bench.user, at: Bench.at($0)).count }
        #expect(counts == [4, 2], "later only those that she still keeps")
        #expect(try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(state)) == state)
    }

    @Test(arguments: [100, WithdrawnFiles.limits.withdrawal + 1])
    mutating func withdrawnFilesAreRememberedUnlessTheSearchMissedAVersion(count: Int) {
        func withdrawal(searchedUpTo number: Int) -> Command {
            let search = WithdrawalSearch(lastNumber: number, fingerprints: Array(0..<UInt64(count)))
            return Self.manage(.withdraw(versions: [1], successor: nil, search: search))
        }
        apply(Self.update())
        _ = flow.bench.refusal(withdrawal(searchedUpTo: 1))
        apply(withdrawal(searchedUpTo: 2))
        apply(Self.manage(.remove(version: nil)))
        apply(.dataset(.createDataset(Dataset(name: Self.scans, owner: Self.olga, created: Self.time), first: nil)))
        let (files, kept) = (state.datasets[Self.scans]?.withdrawnFiles, min(count, WithdrawnFiles.limits.withdrawal))
        #expect(files?.fingerprints.count == kept)
        #expect(files?.isIncomplete == (kept < count))
    }

    @Test mutating func tasksShareAVersionAndAStepReadsWhatItWaitedFor() throws {
        submit(try job("array") { $0.array = .init(indices: .init(count: 10)) })
        submit(try job("model", writes: true))
        submit(try job("test", reads: "model", after: "model"))
        apply(Self.update())
        submit(try job("later"))
        try start("model")
        for _ in 0..<2 { apply(try output(of: "model")) }
        apply(Self.update("model", by: Bench.user))
        try flow.run("model")
        #expect(try pins("array[1]", "array[9]", "later", "test") == ["scans@1", "scans@1", "scans@2", "model@1"])
    }

    @Test mutating func aUseIsAuditedAndRecordedOnce() throws {
        submit(try job("job"))
        try start("job")
        flow.bench.checkpoint(at: 1)
        let (id, incarnation) = (Bench.id(1), flow.bench.job.incarnation)
        apply(.dataset(.reportImage(job: id, digest: "sha256:1")))
        let end = apply(
            .job(.exited(job: id, incarnation: incarnation, exit: .exited(code: 0), consumed: nil, time: Self.time))
        )
        #expect(end?.provenance.map(\.imageDigests) == [["sha256:1"]] && apply(Self.revocation)?.provenance == [])
        #expect(state.audit.count { $0.kind == .datasetUsed } == 1)
    }

    @Test mutating func aServiceWaitsUntilItHasUsableData() throws {
        let service = try job("shop") { $0.service = ServiceSettings() }
        apply(.service(.applyService(service)))
        for (index, command) in [(1, Self.withdrawal), (2, Self.revocation)] {
            apply(.service(.addInstance(service: service.id, index: index, version: 1, node: nil, time: Self.time)))
            apply(command)
        }
        apply(Self.update())
        #expect(try state.job(service.id.child(1))?.state == .failed && flow["shop[2]"].isGated)
        apply(Self.grant)
        #expect(try pins("shop[2]") == ["scans@2"] && !flow["shop[2]"].isGated)
    }
}
