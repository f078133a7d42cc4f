import ClusterState
import Foundation
import JobModel
import Testing

/// Ada has the dataset `scans` with two versions, and the volume `work` with 3 GiB of her 4 GiB.
struct TrashTests {
    private static let week = 7.0 * 86400
    private static let scans = DatasetID(rawValue: "scans")
    private static let work = VolumeID("work", of: Bench.user)
    private static let bo = UserID(rawValue: "bo")
    private var bench = Bench()
    private var state: ClusterState { bench.state }
    private var names: [String] { state.trash.items.map(\.name) }
    private var versions: [DatasetVersion] { state.datasets[Self.scans]?.versions ?? [] }

    init() {
        bench.register(1, 2)
        create(at: 0)
        bench.apply(
            .dataset(.addDatasetVersion(Self.version("2"), name: Self.scans, by: Bench.user, time: Bench.start))
        )
        var storage = VolumeStorage(name: "s", path: "/s")
        storage.nodes.nodes = [Bench.node]
        storage.userLimit = .gibibytes(4)
        bench.apply(.volume(.setVolumeStorage(storage: storage, by: Bench.user, time: Bench.start)))
        bench.apply(Self.createVolume(gibibytes: 3))
        let measurement = Volume.Measurement(used: .mebibytes(1), node: Bench.node, time: Bench.start)
        bench.apply(.volume(.volumeMeasured(id: Self.work, number: 1, measurement: measurement)))
    }

    private static func version(_ digit: Character) -> NewDatasetVersion {
        let content = DatasetContent(manifest: String(repeating: digit, count: 64), size: .bytes(1), fileCount: 1)
        return NewDatasetVersion(content, holder: Bench.node)
    }

    private static func createVolume(gibibytes: Int64) -> Command {
        let change = VolumeChange(
            work,
            quota: .gibibytes(gibibytes),
            by: Bench.user,
            isAdministrator: false,
            time: Bench.start
        )
        return .volume(.createVolume(change: change, storage: nil))
    }

    private mutating func create(at seconds: Double) {
        let dataset = Dataset(name: Self.scans, owner: Bench.user, created: Bench.at(seconds))
        bench.apply(.dataset(.createDataset(dataset, first: Self.version("1"))))
    }

    private mutating func manage(_ change: DatasetChange) {
        bench.apply(
            .dataset(
                .manageDataset(change, name: Self.scans, by: Bench.user, isAdministrator: false, time: Bench.start)
            )
        )
    }

    private mutating func removeVolume() {
        bench.apply(.volume(.removeVolume(id: Self.work, by: Bench.user, time: Bench.start)))
    }

    private mutating func expire(at seconds: Double) { bench.apply(.trash(.expireTrash(time: Bench.at(seconds)))) }

    private mutating func setSecret(_ box: String, key: UInt64 = 1) {
        bench.apply(
            .secret(.setSecret(StoredSecret(owner: Bench.user, name: "word", key: key, box: box, time: Bench.start)))
        )
    }

    private mutating func addKey(_ number: UInt64) {
        let share = KeyShare(recipient: "r", box: "AA==")
        bench.apply(.sealing(.addSealedKey(number: number, shares: [share], gossipKey: 1, time: Bench.start)))
    }

    @Test mutating func `Files are deleted after seven days, and not before`() throws {
        manage(.remove(version: nil))
        removeVolume()
        bench.state = try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(state))
        expire(at: Self.week - 1)
        #expect(names == ["scans", "work"])
        #expect(versions.map(\.holders) == [[Bench.node], [Bench.node]])
        #expect(state.volumesToDelete(on: Bench.node).isEmpty)
        expire(at: Self.week)
        #expect(names.isEmpty)
        #expect(versions.map(\.keepsFiles) == [false, false])
        #expect(state.volumesToDelete(on: Bench.node).map(\.folderName.description) == ["ada/work.1"])
    }

    @Test mutating func `A state from an old backup deletes nothing for another seven days`() {
        removeVolume()
        bench.state.begin(Recovery(lineage: 1, node: Bench.node, time: Bench.at(2 * Self.week)), member: 9)
        expire(at: 3 * Self.week - 1)
        #expect(names == ["work"])
    }

    @Test mutating func `A restored dataset is as it was, but for a version that was removed before`() {
        manage(.grant(DatasetGrant(.read, to: .user(name: Self.bo))))
        manage(.remove(version: 1))
        let before = state.datasets
        manage(.remove(version: nil))
        #expect(names == ["scans@1", "scans"])
        #expect(bench.refusal(.restoring(2, by: Self.bo))?.code == .notFound)
        bench.apply(.restoring(2))
        #expect(state.datasets == before)
    }

    @Test mutating func `The grants of a new dataset never open the versions of its namesake`() {
        manage(.remove(version: nil))
        create(at: 1)
        manage(.grant(DatasetGrant(.read, to: .user(name: Self.bo))))
        #expect(bench.refusal(.restoring(1))?.message.contains("grants") == true)
        manage(.remove(version: nil))
        bench.apply(.restoring(1))
        #expect(state.datasets[Self.scans]?.grants == [])
        #expect(versions.map(\.isUsable) == [true, true, false])
    }

    @Test mutating func `A withdrawal empties the trash of that data, and of the output that was made from it`() {
        var output = RemovedOutput(name: "fit", owner: Bench.user)
        output.folders = [KeptFolder(id: "fit-1", node: Bench.node)]
        output.sources = [DatasetReference(Self.scans, 1)]
        bench.apply(.trash(.trashOutput(output, by: Bench.user, time: Bench.start)))
        manage(.remove(version: nil))
        manage(.withdraw(versions: [1], successor: nil))
        #expect(names == ["scans"])
        #expect(versions.map(\.keepsFiles) == [false, true])
        #expect(state.trash.deletions.flatMap(\.keptFolders) == output.folders)
        manage(.withdraw(versions: nil, successor: nil))
        #expect(names.isEmpty)
    }

    @Test mutating func `A volume in the trash frees its name, but not its share`() {
        removeVolume()
        #expect(bench.refusal(Self.createVolume(gibibytes: 2))?.message.contains("godwit trash empty") == true)
        bench.apply(Self.createVolume(gibibytes: 1))
        #expect(bench.refusal(.restoring(1))?.message.contains("--as") == true)
        bench.apply(.restoring(1, as: "old"))
        #expect(state.volumes.all.map(\.id.name) == ["old", "work"])
        #expect(state.volumes.all.map(\.folderName.description) == ["ada/work.1", "ada/work.2"])
    }

    @Test mutating func `Overwritten files share a volume for a day, and take no more than the quota`() throws {
        let access = VolumeAccess(to: try #require(state.volumes[Self.work]), for: .put, on: Bench.node)
        func put(at seconds: Double) -> Command { .trash(.trashVolumeFiles(access: access, time: Bench.at(seconds))) }
        for seconds in [0.0, 10, 86400] { bench.apply(put(at: seconds)) }
        #expect(state.trash.items.map(\.expires) == [Bench.at(Self.week + 10), Bench.at(Self.week + 86400)])
        let measurement = Volume.Measurement(used: .gibibytes(4), node: Bench.node, time: Bench.start)
        bench.apply(
            .volume(.volumeMeasured(id: VolumeID("work.2", of: Bench.user), number: 2, measurement: measurement))
        )
        #expect(state.trash.items.map(\.size) == [.gibibytes(4), .zero])
        #expect(bench.refusal(put(at: 86401))?.message.contains("godwit trash empty work") == true)
        bench.apply(.trash(.emptyTrash(items: [1], by: Bench.user, time: Bench.start)))
        bench.apply(put(at: 86401))
    }

    @Test mutating func `Emptying the trash frees the share at once`() {
        removeVolume()
        bench.apply(.trash(.emptyTrash(items: [1], by: Bench.user, time: Bench.start)))
        bench.apply(Self.createVolume(gibibytes: 4))
    }

    @Test mutating func `Restoring a secret exchanges it for the present value`() {
        addKey(1)
        setSecret("old")
        setSecret("new")
        bench.apply(.restoring(1))
        #expect(state.secrets.all.map(\.box) == ["old"])
        #expect(state.trash.secrets.map(\.secret.box) == ["new"])
        for number in 1...20 { setSecret("\(number)") }
        #expect(state.trash.secrets.count == TrashTable.overwrittenLimit)
    }

    @Test mutating func `A secret in the trash keeps its key until it is encrypted anew`() {
        addKey(1)
        setSecret("old")
        bench.apply(.secret(.removeSecret("word", owner: Bench.user, by: Bench.user, time: Bench.start)))
        addKey(2)
        #expect(state.surplusCheckpointKeys(at: Bench.at(86400)).isEmpty)
        let resealed = StoredSecret(owner: Bench.user, name: "word", key: 2, box: "again", time: Bench.start)
        bench.apply(.trash(.resealTrashedSecret(item: 1, secret: resealed)))
        #expect(state.surplusCheckpointKeys(at: Bench.at(86400)) == [1])
    }

    @Test mutating func `A shorter retention of records applies after seven days`() {
        for days in [30, 1] {
            bench.apply(.access(.setRecordRetention(.seconds(days * 86400), by: Bench.user, time: Bench.start)))
        }
        #expect(state.access.effectiveRetention(at: Bench.at(Self.week - 1)) == .seconds(400 * 86400))
        #expect(state.access.effectiveRetention(at: Bench.at(Self.week)) == .seconds(86400))
    }

    @Test func `What a user's own node lists is removed only there`() {
        let laptop = NodeID(rawValue: "ada--laptop")
        #expect(KeptFolder(id: "fit-1", node: laptop).covers(laptop))
        #expect(!KeptFolder(id: "fit-1", node: laptop).covers(Bench.node))
    }

    @Test mutating func `A worker learns only of the files that it has`() {
        var output = RemovedOutput(name: "fit", owner: Bench.user)
        output.folders = [KeptFolder(id: "fit-1", node: Bench.node), KeptFolder(id: "fit-2", node: Bench.nodeID(2))]
        bench.apply(.trash(.trashOutput(output, by: Bench.user, time: Bench.start)))
        removeVolume()
        bench.apply(.trash(.emptyTrash(items: [1], by: Bench.user, time: Bench.start)))
        var dispatcher = ViewDispatcher()
        var view = ClusterState()
        _ = dispatcher.advance(to: state, replicas: [])
        dispatcher.subscribe(Bench.node)
        _ = view.applyViewChanges(dispatcher.takeChanges(for: Bench.node))
        #expect(view.trash.items.isEmpty)
        #expect(view.trash.deletions.flatMap(\.keptFolders).map(\.id) == ["fit-1"])
    }
}

/// Services, workspaces, stacks and functions in the trash.
struct TrashedWorkTests {
    private var bench = Bench()
    private var state: ClusterState { bench.state }
    private let id = Bench.id(1)
    private let time = Bench.start

    init() { bench.register(1, 2) }

    private func service(_ name: String, number: Int, host: String? = nil) -> Submission {
        var settings = ServiceSettings()
        settings.port = 8080
        settings.routes = host.map { [.http(host: $0, path: "/", certificate: nil)] } ?? []
        let job = Bench.specification(name) { $0.service = settings }
        return Submission(id: Bench.id(number), specification: job, submitter: Bench.user, time: time)
    }

    private mutating func remove(_ job: JobID) {
        bench.apply(.job(.requestCancel(job: job, grace: nil, by: Bench.user, time: time)))
    }

    @Test mutating func `A service outlasts the pruning of jobs, and comes back with its versions`() {
        for number in 1...2 { bench.apply(.service(.applyService(service("shop", number: number)))) }
        let before = state.service(id)?.status.versions
        remove(id)
        bench.apply(.job(.prune(time: Bench.at(365 * 86400))))
        bench.apply(.restoring(1))
        #expect(state.service(id)?.status.versions == before)
        #expect(state.count(of: .templates(of: id)) == 2)
        remove(id)
        bench.apply(.trash(.emptyTrash(items: [2], by: Bench.user, time: time)))
        bench.apply(.job(.prune(time: Bench.at(365 * 86400))))
        #expect(state.jobs.isEmpty)
    }

    @Test(arguments: [("shop", "in use again"), ("other", "The route")])
    mutating func `A restore takes neither a name nor a route`(name: String, words: String) {
        bench.apply(.service(.applyService(service("shop", number: 1, host: "a.example.org"))))
        remove(id)
        bench.apply(.service(.applyService(service(name, number: 2, host: "a.example.org"))))
        #expect(bench.refusal(.restoring(1))?.message.contains(words) == true)
    }

    @Test mutating func `A stack is one item, and a service that was removed by itself is another`() {
        var file = StackApplication(id: id, name: "shop", owner: Bench.user, time: time)
        for (index, name) in ["a", "b", "c"].enumerated() {
            let submission = service("shop-\(name)", number: index + 2)
            file.entries.append(.init(name: name, after: [], content: .service(submission, replacing: 0)))
        }
        bench.apply(.service(.applyStack(file)))
        remove(Bench.id(4))
        remove(id)
        #expect(state.trash.items.map(\.name) == ["shop-c", "shop"])
        bench.apply(.restoring(2))
        #expect(state.stack(id)?.services.map(\.record.specification.name) == ["shop-a", "shop-b"])
    }

    private mutating func applyFunction(_ number: Int) {
        let job = Bench.specification("greet") {
            $0.function = FunctionSettings()
            $0.command = ["\(number)"]
        }
        let submission = Submission(id: Bench.id(number), specification: job, submitter: Bench.user, time: time)
        bench.apply(.function(.applyFunction(submission, skipped: nil)))
    }

    @Test mutating func `Restoring a function's definition exchanges it for the present one`() {
        for number in 1...2 { applyFunction(number) }
        bench.apply(.job(.prune(time: Bench.at(365 * 86400))))
        bench.apply(.restoring(1))
        #expect(state.job(id)?.specification.command == ["1"])
        bench.apply(.restoring(2))
        #expect(state.job(id)?.specification.command == ["2"])
        for number in 3...20 { applyFunction(number) }
        #expect(state.trash.items.count == TrashTable.overwrittenLimit)
        remove(id)
        #expect(bench.refusal(.restoring(21))?.message.contains("Restore the function itself") == true)
    }

    @Test func `A removed checkpoint outlasts its job's end, but not newer checkpoints`() {
        var bench = Bench.onNodeOne()
        let first = bench.sealed(on: 1, consumed: .seconds(50), at: 10)
        let removal = CheckpointRemoval(job: id, generation: first, isForced: true, by: Bench.user, time: Bench.at(11))
        bench.apply(.checkpoint(.removeCheckpoint(removal)))
        #expect(bench.job.checkpoints.good.isEmpty && bench.state.retiringCheckpoints.isEmpty)
        var ended = bench
        ended.lose(1, at: 12)
        ended.apply(.job(.requestCancel(job: id, grace: nil, by: Bench.user, time: Bench.at(13))))
        ended.apply(.restoring(1))
        #expect(ended.job.state == .cancelled && ended.job.checkpoints.newestGood?.generation == first)
        for second in [12.0, 13] { _ = bench.sealed(on: 1, consumed: .seconds(60), at: second) }
        #expect(bench.job.checkpoint(first)?.state == .retiring)
        #expect(bench.refusal(.restoring(1))?.code == .notFound)
    }

    @Test func `A start from the beginning leaves the newest checkpoint in the trash`() {
        var bench = Bench.onNodeOne()
        let older = bench.sealed(on: 1, consumed: .seconds(50), at: 10)
        let newest = bench.sealed(on: 1, consumed: .seconds(60), at: 11)
        bench.apply(.checkpoint(.requestRestore(job: id, generation: .beginning, by: Bench.user, time: Bench.at(12))))
        bench.exited(.signalled(number: 9, isOutOfMemory: false), consumed: .seconds(61), at: 13)
        #expect(bench.job.checkpoints.resumption == nil)
        #expect(bench.job.checkpoint(older)?.state == .retiring)
        #expect(bench.state.restorableTrash.items.map(\.content) == [.checkpoint(job: id, generation: newest)])
        bench.apply(.restoring(1))
        bench.apply(.checkpoint(.requestRestore(job: id, generation: nil, by: Bench.user, time: Bench.at(14))))
        #expect(bench.job.checkpoints.resumption?.generation == newest)
    }

    @Test mutating func `A running workspace takes a checkpoint into the trash, and comes back asleep`() throws {
        var submission = service("desk", number: 1)
        submission.specification.service?.workspace = .init(name: "desk", template: "desk")
        submission.specification.service?.instances = .range(minimum: 0, maximum: 1)
        submission.specification.checkpoint.recovery = .restore
        let instance = id.child(1)
        let first = Incarnation(rawValue: 1)
        let commands: [Command] = [
            .service(.applyService(submission)),
            .service(.addInstance(service: id, index: 1, version: 1, node: nil, time: time)),
            .job(.assign(job: instance, node: Bench.node, reason: "It fits.", time: time)),
            .job(.begin(job: instance, node: Bench.node, time: time)),
            .job(.started(job: instance, incarnation: first, time: time)),
            .job(.requestCancel(job: id, grace: nil, by: Bench.user, time: time)),
            .service(.stopInstance(job: instance, time: time)),
            .checkpoint(.beginCheckpoint(job: instance, incarnation: first, time: time)),
        ]
        for command in commands { bench.apply(command) }
        var entry = bench.entry(at: 0)
        entry.generation = try #require(state.job(instance)).checkpoints.lastGeneration
        entry.incarnation = first
        bench.apply(.checkpoint(.checkpointRecorded(job: instance, entry: entry, time: time)))
        #expect(state.trash.items.map(\.kind) == [.workspace])
        var emptied = state
        _ = emptied.apply(.trash(.emptyTrash(items: [1], by: Bench.user, time: time)))
        #expect(emptied.job(instance)?.keepsCheckpoint == false)
        bench.apply(.restoring(1))
        #expect(state.job(instance)?.isAsleep == true)
        bench.apply(.service(.wakeInstance(job: instance, time: time)))
        #expect(state.job(instance)?.checkpoints.resumption?.generation == entry.generation)
    }
}

extension Command {
    fileprivate static func restoring(_ item: Int, as name: String? = nil, by user: UserID = Bench.user) -> Command {
        .trash(.restoreFromTrash(item: item, name: name, by: user, isAdministrator: false, time: Bench.start))
    }
}
