import ClusterState
import DeliveryRules
import Foundation
import JobModel
import Testing

@testable import ClusterStateTests

/// Ada's `shop` follows a branch, and the test plays the leader and the node of its builds.
struct DeliveryTests {
    private static let images = DatasetID(personal: "shop", of: Bench.user)
    private var flow = FlowTests()
    private var count = 1000
    private var state: ClusterState { flow.bench.state }
    private var time: Timestamp { Bench.at(Double(count)) }
    private var shop: JobRecord { get throws { try flow["shop"] } }
    private var status: DeliveryStatus { get throws { try #require(try shop.delivery) } }
    private var image: Int? { get throws { try shop.specification.imageDataset?.number } }

    init() {
        flow.bench.state = ClusterState(with: .delivery)
        flow.bench.apply(.node(.registerNode(Bench.registration(1) { $0.speaks = 11 })))
    }

    private static func commit(_ digit: Character) -> String { String(repeating: digit, count: 40) }

    private mutating func submission(_ job: JobSpecification) -> Submission {
        count += 1
        return Submission(id: Bench.id(count), specification: job, submitter: Bench.user, time: time)
    }

    /// Applies a file; without a branch it has another image.
    private mutating func applyFile(branch: String? = "main", isFunction: Bool = false) throws {
        var file = Bench.specification("shop")
        if isFunction { file.function = FunctionSettings() } else { file.service = ServiceSettings() }
        if let branch {
            var job = Bench.specification("build")
            let source = try GitSource(text: "https://example.org/shop#\(branch)")
            job.setBuild(BuildSettings(source: .git(source)), output: Self.images)
            job.container.isIsolated = false
            file.delivery = DeliverySettings(job: job)
            file.setImage(Self.images, number: nil)
        }
        let new = submission(state.withDeliveredImage(file, replacing: try? shop))
        flow.bench.apply(isFunction ? .function(.applyFunction(new, skipped: nil)) : .service(.applyService(new)))
    }

    private mutating func beginning(_ digit: Character) throws -> Command {
        let commit = Self.commit(digit)
        let job = submission(try status.settings.job(building: commit, for: shop.specification))
        return try Command(
            DeliveryCommand.beginBuild(parent: shop.id, revision: status.revision, commit: commit, build: job)
        )
    }

    private mutating func run(_ digit: Character, passes: Bool) throws {
        let name = "shop-build-\(Self.commit(digit).prefix(7))"
        flow.bench.apply(.job(.assign(job: try flow[name].id, node: Bench.node, reason: "It fits.", time: time)))
        try flow.run(name, code: nil)
        if passes {
            let content = DatasetContent(manifest: String(repeating: digit, count: 64), size: .bytes(1), fileCount: 1)
            let facts = ImageFacts(digest: "sha256:\(digit)", build: .init(commit: Self.commit(digit)))
            let job = try flow[name]
            flow.bench.apply(
                .dataset(
                    .addDatasetOutput(content, job: job.id, incarnation: job.incarnation, time: time, image: facts)
                )
            )
        }
        try flow.run(name, code: passes ? 0 : 1)
    }

    private func outcome() throws -> Command? {
        let job = try status.build.flatMap { state.job($0.job) }
        return state.outcomeOfBuild(for: try shop, job: job, at: time).map { Command($0) }
    }

    private mutating func build(_ digit: Character, passes: Bool = true) throws {
        let begin = try beginning(digit)
        flow.bench.apply(begin)
        #expect(try outcome() == nil)
        try run(digit, passes: passes)
        let end = try #require(try outcome())
        flow.bench.apply(end)
        #expect(flow.bench.refusal(end)?.code == .stale)
        #expect(flow.bench.refusal(begin)?.code == .stale)
    }

    @Test func theFirstImageGoesIntoTheFirstVersion() throws {
        var test = self
        try test.applyFile()
        #expect(try !test.shop.mayQueueChildren)
        try test.build("a", passes: false)
        #expect(try test.shop.message.contains("Commit aaaaaaaaaaaa is not delivered"))
        #expect(try test.shop.message.ranges(of: "godwit job logs").count == 1)
        #expect(try !test.status.needsBuild(of: Self.commit("a")))
        try test.build("b")
        #expect(try test.shop.mayQueueChildren)
        #expect(try test.shop.service?.target == 1)
        #expect(try test.flow["shop@1"].imageVersion == DatasetVersionID(Self.images, 1))
    }

    @Test func aRollbackOutlastsARestartAFileAndItsCommit() throws {
        var test = self
        try test.applyFile()
        try test.build("a")
        try test.build("b")
        #expect(try test.image == 2)
        let id = try test.shop.id
        test.flow.bench.apply(.service(.rollBackService(service: id, to: 1, by: Bench.user, time: test.time)))
        test.flow.bench.apply(.service(.restartService(service: id, secret: nil, by: Bench.user, time: test.time)))
        try test.applyFile()
        try test.build("c", passes: false)
        #expect(try test.image == 1)
        #expect(try !test.status.needsBuild(of: Self.commit("b")))
        try test.build("d")
        #expect(try test.image == 3)
    }

    @Test func buildsDoNotOverlap() throws {
        var test = self
        try test.applyFile()
        let first = try test.beginning("a")
        test.flow.bench.apply(first)
        let second = try test.beginning("b")
        #expect(test.flow.bench.refusal(second)?.code == .stale)
    }

    @Test func aRestartedBuildCountsOnlyForTheNewestCommit() throws {
        var test = self
        try test.applyFile(isFunction: true)
        try test.build("a", passes: false)
        try test.build("b", passes: false)
        for digit: Character in ["a", "b"] {
            let job = try test.status.settings.job(building: Self.commit(digit), for: test.shop.specification)
            let again = test.submission(job)
            test.flow.bench.apply(.job(.submit(again)))
            try test.run(digit, passes: true)
            if let outcome = try test.outcome() { test.flow.bench.apply(outcome) }
            #expect(try test.image == (digit == "a" ? nil : 2))
        }
    }

    @Test func aRunningVersionStaysTheTargetUntilItsSuccessorHasAnImage() throws {
        var test = self
        try test.applyFile(branch: nil)
        try test.applyFile()
        try test.build("a", passes: false)
        #expect(try test.shop.service?.target == 1)
        #expect(try test.shop.mayQueueChildren)
        let rollback = ServiceCommand.rollBackService(service: try test.shop.id, to: 2, by: Bench.user, time: test.time)
        #expect(test.flow.bench.refusal(.service(rollback))?.code == .conflict)
        try test.build("b")
        #expect(try test.shop.service?.target == 2)
    }

    @Test(arguments: [false, true])
    func `The status is stored where the last release reads it`(isFunction: Bool) throws {
        var test = self
        try test.applyFile(isFunction: isFunction)
        try test.build("a")
        let bytes = try JSONEncoder().encode(test.shop)
        let flow = (try JSONSerialization.jsonObject(with: bytes) as? [String: Any])?["flow"] as? [String: Any]
        #expect(try (flow?["delivery"] as? [String: Any])?["revision"] as? Int == test.status.revision)
        #expect(try JSONDecoder(with: .delivery).decode(JobRecord.self, from: bytes) == test.shop)
    }

    @Test func `A service from the trash builds the commit again whose build its removal cancelled`() throws {
        var test = self
        test.flow.bench.apply(.node(.registerNode(Bench.registration(1) { $0.speaks = StateVersion.newest })))
        try test.applyFile()
        try test.build("a")
        test.flow.bench.apply(try test.beginning("b"))
        try test.flow.cancel("shop")
        let bytes = try JSONEncoder().encode(test.state)
        test.flow.bench.state = try JSONDecoder(with: .delivery).decode(ClusterState.self, from: bytes)
        let item = try #require(test.state.trash.items.first)
        test.flow.bench.apply(
            .trash(
                .restoreFromTrash(item: item.number, name: nil, by: Bench.user, isAdministrator: false, time: test.time)
            )
        )
        #expect(try test.status.delivered?.commit == Self.commit("a"))
        #expect(try test.status.needsBuild(of: Self.commit("b")))
    }

    @Test(arguments: ["another branch", "no branch", "removal"])
    func aBuildThatIsNoLongerWantedIsCancelled(change: String) throws {
        var test = self
        try test.applyFile()
        let begin = try test.beginning("a")
        test.flow.bench.apply(begin)
        switch change {
        case "another branch": try test.applyFile(branch: "next")
        case "no branch": try test.applyFile(branch: nil)
        default: try test.flow.cancel("shop")
        }
        #expect(try test.flow["shop-build-aaaaaaa"].state == .cancelled)
        #expect(try test.shop.delivery?.build == nil)
        #expect(test.flow.bench.refusal(begin)?.code == .stale)
    }
}
