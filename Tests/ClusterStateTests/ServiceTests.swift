import Foundation
import JobModel
import Testing

@testable import ClusterState

/// Two nodes and the service `shop`, with a clock that each command advances by a second.
private struct Shop {
    var bench = Bench()
    var seconds = 0.0
    private var submissionCount = 0
    let id = Bench.id(1)

    init(version: Int = 10, _ change: (inout ServiceSettings) -> Void = { _ in }) {
        for node in 1...2 { bench.apply(.node(.registerNode(Bench.registration(node) { $0.speaks = version }))) }
        let first = submission("shop", change)
        bench.apply(.service(.applyService(first)))
    }

    var now: Timestamp { Bench.at(seconds) }
    var status: ServiceStatus { bench.state.job(id)?.service ?? ServiceStatus() }
    subscript(index: Int) -> JobRecord {
        guard let record = bench.state.job(id.child(index)) else { preconditionFailure("no instance \(index)") }
        return record
    }

    mutating func submission(
        _ name: String = "shop",
        by user: UserID = Bench.user,
        _ change: (inout ServiceSettings) -> Void = { _ in }
    ) -> Submission {
        var settings = ServiceSettings()
        (settings.port, settings.routes) = (8080, [.http(host: "\(name).example.org", path: "/", certificate: nil)])
        change(&settings)
        let job = Bench.specification(name) { ($0.service, $0.checkpoint.recovery) = (settings, .restart) }
        submissionCount += 1
        return Submission(id: Bench.id(submissionCount), specification: job, submitter: user, time: now)
    }

    mutating func run(_ command: Command, location: SourceLocation = #_sourceLocation) {
        bench.apply(command, location: location)
        seconds += 1
    }

    mutating func applyFile(_ change: (inout ServiceSettings) -> Void = { _ in }) {
        let next = submission("shop", change)
        run(.service(.applyService(next)))
    }

    mutating func begin(_ index: Int) {
        run(.job(.assign(job: self[index].id, node: Bench.nodeID(1), reason: "It fits.", time: now)))
        run(.job(.begin(job: self[index].id, node: Bench.nodeID(1), time: now)))
    }

    mutating func start(_ index: Int) {
        if self[index].state == .queued { begin(index) }
        run(.job(.started(job: self[index].id, incarnation: self[index].incarnation, time: now)))
    }

    mutating func report(_ health: ServiceCommand.Health, of index: Int) {
        run(
            .service(
                .reportHealth(job: self[index].id, incarnation: self[index].incarnation, health: health, time: now)
            )
        )
    }

    /// Adds a ready instance of the target version.
    mutating func serve() {
        let index = status.lastInstance + 1
        run(.service(.addInstance(service: id, index: index, version: status.target, node: nil, time: now)))
        start(index)
        report(.ready, of: index)
    }

    mutating func finishUpdate() { run(.service(.finishUpdate(service: id, version: status.target, time: now))) }

    mutating func exit(_ index: Int, _ exit: ContainerExit = .exited(code: 1)) {
        run(
            .job(
                .exited(job: self[index].id, incarnation: self[index].incarnation, exit: exit, consumed: nil, time: now)
            )
        )
    }

    /// Retires instance 1 for a sleep, and begins its checkpoint.
    mutating func beginSleep() {
        run(.service(.retireInstance(job: self[1].id, purpose: .sleep, time: now)))
        run(.service(.stopInstance(job: self[1].id, time: now)))
        run(.checkpoint(.beginCheckpoint(job: self[1].id, incarnation: self[1].incarnation, time: now)))
    }

    mutating func recordCheckpoint() {
        var entry = bench.entry(at: seconds)
        (entry.generation, entry.node, entry.incarnation) = (
            self[1].checkpoints.lastGeneration, Bench.nodeID(1), self[1].incarnation
        )
        run(.checkpoint(.checkpointRecorded(job: self[1].id, entry: entry, time: now)))
    }
}

/// What the state machine guarantees for services and their instances.
struct ServiceTests {
    @Test func `An instance restarts at once in place, then backs off, and is forgiven after ten minutes`() {
        var shop = Shop()
        shop.serve()
        #expect(shop[1].specification.name == "shop[1]" && shop[1].isServing && !shop[1].role.isTask)
        shop.exit(1, .exited(code: 0))
        #expect(shop[1].state == .starting && shop[1].incarnation.rawValue == 2 && !shop[1].isServing)
        var pauses: [Duration] = []
        for _ in 1...3 {
            shop.start(1)
            let ended = shop.now
            shop.exit(1)
            pauses.append((shop[1].attempts.notBefore ?? ended) - ended)
            shop.seconds += 10
        }
        #expect(pauses == [.seconds(1), .seconds(2), .seconds(4)] && shop[1].instance?.restarts == 4)
        shop.start(1)
        shop.seconds += 600
        shop.exit(1)
        #expect(shop[1].state == .starting)
    }

    @Test func `Not ready stops the traffic, and only not alive explains a restart`() {
        var shop = Shop()
        shop.serve()
        shop.report(.notReady("status 503"), of: 1)
        #expect(shop[1].state == .running && !shop[1].isServing)
        shop.report(.notAlive("no answer"), of: 1)
        shop.exit(1, .signalled(number: 15, isOutOfMemory: false))
        #expect(shop[1].instance?.lastFailure == "Its liveness check failed: no answer.")
        shop.start(1)
        shop.report(.ready, of: 1)
        #expect(shop[1].isServing)
    }

    @Test func `A lost node requeues its instance without counting a restart`() {
        var shop = Shop()
        shop.serve()
        shop.bench.lose(1, at: 100)
        #expect(shop[1].state == .queued && shop[1].attempts.notBefore == nil && !shop[1].isServing)
        #expect(shop[1].instance?.restarts == 0)
    }

    @Test func `A failed update is rolled back once, and a failed rollback is paused`() {
        var shop = Shop()
        shop.serve()
        shop.finishUpdate()
        shop.applyFile { ($0.port, $0.update.canaries) = (9090, 1) }
        #expect(shop.status.target == 2 && shop.status.update?.phase == .canary)
        #expect(
            shop.bench.refusal(.service(.finishUpdate(service: shop.id, version: 2, time: shop.now)))?.code == .stale
        )
        let failure = UpdateFailure.restarts(3, cause: "It crashed.")
        shop.run(.service(.failUpdate(service: shop.id, version: 2, failure: failure, time: shop.now)))
        #expect(shop.status.target == 1 && shop.status.update?.phase == .rolling)
        #expect(shop.bench.state.services.first?.settings.port == 8080)
        #expect(shop.status.versions.map(\.failure) == [nil, failure])
        shop.run(.service(.failUpdate(service: shop.id, version: 1, failure: failure, time: shop.now)))
        #expect(shop.status.update?.phase == .paused)
    }

    @Test(arguments: ["/", "/admin"])
    func `A failed update that protects a route is paused, and keeps the protection`(path: String) {
        var shop = Shop(version: 12)
        shop.bench.state.version = 12
        shop.serve()
        shop.finishUpdate()
        var route = ServiceRoute.http(host: "shop.example.org", path: path, certificate: nil)
        route.options.allowed = IPPrefix("192.0.2.0/24").map { [$0] }
        shop.applyFile { $0.routes = $0.routes.filter { $0.claim != route.claim } + [route] }
        let failure = UpdateFailure.restarts(3, cause: "It crashed.")
        shop.run(.service(.failUpdate(service: shop.id, version: 2, failure: failure, time: shop.now)))
        #expect(shop.status.update?.phase == .paused)
        #expect(shop.bench.state.services.first?.servedRoutes.contains(route) == true)
    }

    @Test func `Copies of a version know for which job its environment was encrypted, across a rotation of keys`()
        throws
    {
        var shop = Shop()
        func addKey(_ number: UInt64) {
            let shares = [KeyShare(recipient: "n1", box: "key")]
            shop.run(.sealing(.addSealedKey(number: number, shares: shares, gossipKey: 0, time: shop.now)))
        }
        addKey(1)
        var next = shop.submission()
        next.specification.environment = [.init(name: "TOKEN", value: "")]
        next.sealedEnvironment = SealedEnvironment(key: 1, box: "first")
        shop.run(.service(.applyService(next)))
        shop.serve()
        let template = shop.status.versions[1].template
        #expect(shop[1].sealedEnvironment?.job == next.id)

        addKey(2)
        #expect(Set(shop.bench.state.jobs(notEncryptedWith: 2).map(\.id)) == [shop.id, template, shop[1].id])
        shop.run(.sealing(.sealEnvironment(job: template, environment: SealedEnvironment(key: 2, box: "second"))))
        // A new leader has nothing but the stored state.
        shop.bench.state = try JSONDecoder().decode(ClusterState.self, from: JSONEncoder().encode(shop.bench.state))
        shop.serve()
        shop.run(.service(.restartService(service: shop.id, secret: nil, by: Bench.user, time: shop.now)))
        shop.serve()
        for record in [shop[2], shop[3], try #require(shop.bench.state.job(shop.id))] {
            #expect(record.sealedEnvironment?.box == "second" && record.sealedEnvironment?.job == template)
        }
    }

    @Test func `Old versions are dropped unless they are stable or have instances`() {
        var shop = Shop()
        shop.serve()
        for _ in 1...12 { shop.applyFile() }
        #expect(shop.status.versions.map(\.number) == [1] + Array(4...13))
        #expect(shop.bench.state.count(of: .templates(of: shop.id)) == 11)
        let back = ServiceCommand.rollBackService(service: shop.id, to: 2, by: Bench.user, time: shop.now)
        #expect(shop.bench.refusal(.service(back))?.code == .notFound)
    }

    @Test(arguments: [false, true])
    func `A sleeping instance is restored once`(clones: Bool) {
        var shop = Shop { $0.sleep.clones = clones }
        shop.serve()
        shop.beginSleep()
        shop.recordCheckpoint()
        #expect(shop[1].isAsleep && shop[1].instance?.isStopping == false && shop[1].instance?.readySince == nil)
        shop.run(.service(.wakeInstance(job: shop[1].id, time: shop.now)))
        shop.begin(1)
        #expect(shop[1].state == .restoring)
        shop.start(1)
        #expect(shop[1].checkpoints.good.count == (clones ? 1 : 0))
        shop.exit(1, .signalled(number: 9, isOutOfMemory: false))
        #expect(shop[1].state == .starting && shop[1].checkpoints.resumption == nil)
    }

    @Test func `A restore that fails starts cold at once`() {
        var shop = Shop()
        shop.serve()
        shop.beginSleep()
        shop.recordCheckpoint()
        shop.run(.service(.wakeInstance(job: shop[1].id, time: shop.now)))
        shop.begin(1)
        let failure = RestoreFailure(
            job: shop[1].id,
            incarnation: shop[1].incarnation,
            generation: shop[1].checkpoints.lastGeneration,
            reason: "No room.",
            isDamaged: false,
            hasExternalCause: true,
            time: shop.now
        )
        shop.run(.checkpoint(.restoreFailed(failure)))
        shop.begin(1)
        #expect(shop[1].state == .starting && shop[1].checkpoints.good.isEmpty)
    }

    @Test func `An instance that no node can restore starts cold`() {
        var shop = Shop()
        shop.serve()
        shop.beginSleep()
        shop.recordCheckpoint()
        shop.run(.service(.wakeInstance(job: shop[1].id, time: shop.now)))
        shop.run(.job(.waiting(job: shop[1].id, reason: "Waits.", time: shop.now, cause: Reason(.noCompatibleNode))))
        #expect(shop[1].state == .queued && shop[1].checkpoints.resumption == nil)
    }

    @Test func `An instance whose checkpoint fails is stopped all the same`() {
        var shop = Shop()
        shop.serve()
        shop.beginSleep()
        let generation = shop[1].checkpoints.lastGeneration
        shop.run(
            .checkpoint(
                .checkpointFailed(
                    job: shop[1].id,
                    generation: generation,
                    reason: "No.",
                    isInterrupted: false,
                    time: shop.now
                )
            )
        )
        #expect(shop[1].state == .stopping)
        shop.exit(1)
        #expect(shop[1].state == .completed)
    }

    @Test func `Removal retires the instances, and ends with the last`() {
        var shop = Shop()
        shop.serve()
        shop.run(.job(.requestCancel(job: shop.id, grace: nil, by: Bench.user, time: shop.now)))
        #expect(shop[1].state == .running && shop[1].instance?.retirement?.purpose == .stop)
        #expect(shop.bench.state.service(shop.id)?.isRemoving == true)
        #expect(shop.bench.refusal(.service(.retireInstance(job: shop[1].id, purpose: nil, time: shop.now))) != nil)
        shop.run(.service(.stopInstance(job: shop[1].id, time: shop.now)))
        shop.exit(1)
        #expect(shop.bench.state.services.isEmpty && shop.bench.state.liveJobCount == 0)
    }

    @Test func `A job waits until a service is ready`() {
        var shop = Shop()
        let job = Bench.specification("client") { $0.after = [.init(job: "shop", on: .ready)] }
        var client = Submission(id: Bench.id(9), specification: job, submitter: Bench.user, time: shop.now)
        client.flow = Flow()
        client.flow?.awaited = [DependencyStatus(job: shop.id, name: "shop", on: .success)]
        #expect(shop.bench.refusal(.job(.submit(client)))?.message.contains("`on: ready`") == true)
        client.flow?.awaited?[0].on = .ready
        shop.run(.job(.submit(client)))
        #expect(shop.bench.state.job(client.id)?.waitReason == Reason(.dependency, job: shop.id))
        shop.serve()
        #expect(shop.bench.state.job(client.id)?.isGated == false)
    }

    @Test func `A route belongs to one service, and a host to one user`() {
        var shop = Shop()
        func route(_ path: String) -> ServiceRoute { .http(host: "shop.example.org", path: path, certificate: nil) }
        let same = shop.submission("api") { $0.routes = [route("/")] }
        let foreign = shop.submission("api", by: UserID(rawValue: "eve")) { $0.routes = [route("/api")] }
        for submission in [same, foreign] {
            #expect(
                shop.bench.refusal(.service(.applyService(submission)))?.reason == Reason(.routeTaken, job: shop.id)
            )
        }
        let forged = shop.submission("api") { $0.routes = [route("/a\nlisten x")] }
        #expect(shop.bench.refusal(.service(.applyService(forged)))?.code == .invalid)
        let own = shop.submission("api") { $0.routes = [route("/api")] }
        shop.run(.service(.applyService(own)))
        #expect(shop.bench.state.services.count == 2)
    }

    @Test func `Job commands that would leave a service without its instances are refused`() {
        var shop = Shop()
        shop.serve()
        let asJob = shop.submission("other")
        let commands: [Command] = [
            .job(.submit(asJob)),
            .checkpoint(.requestCheckpoint(job: shop[1].id, stops: true, by: Bench.user, time: shop.now)),
            .checkpoint(.requestRestore(job: shop[1].id, generation: .beginning, by: Bench.user, time: shop.now)),
            .job(.requestCancel(job: shop.status.versions[0].template, grace: nil, by: Bench.user, time: shop.now)),
        ]
        for command in commands { #expect(shop.bench.refusal(command)?.message.contains("`godwit service") == true) }
    }

    @Test func `A node may report only on its own instances`() {
        var shop = Shop()
        shop.serve()
        let health = ServiceCommand.reportHealth(
            job: shop[1].id,
            incarnation: shop[1].incarnation,
            health: .notReady("x"),
            time: shop.now
        )
        #expect(
            shop.bench.refusal(.attributed(.ofNode(node: Bench.nodeID(2), command: .service(health))))?.code == .stale
        )
        #expect(!Command.service(.stopInstance(job: shop[1].id, time: shop.now)).mayBeSent(from: Bench.nodeID(1)))
        shop.run(.attributed(.ofNode(node: Bench.nodeID(1), command: .service(health))))
        #expect(!shop[1].isServing)
    }
}
