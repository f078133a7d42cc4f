import ClusterState
import JobModel
import Testing

// Job numbers, the bounds of a start, and the tokens of jobs.
extension FlowTests {
    @Test mutating func jobsAndTasksAreFoundByNumber() throws {
        submit(try submission("old"))
        #expect(try self["old"].number == nil)
        bench.apply(.flow(.raiseVersion))
        let indices = try TaskIndices(text: "10-90:10")
        submit(try submission("a") { $0.array = .init(indices: indices) })
        submit(try submission("2"))
        try run("old")
        let names = try ["1", "#2", "10", "1_90", "11", "2", "12"].map { try self[$0].specification.name }
        #expect(names == ["a", "a[10]", "a[90]", "a[90]", "2", "2", "old"])
        for missing in ["0", "13", "1_15", "11_0", "1_", "#"] { #expect((try? self[missing]) == nil) }
        try expect(ready: "a[10] a[20] a[30] a[40] 2", "1", says: "9 left")
    }

    @Test mutating func aForgottenNumberIsNotReusedAndMatchesNoID() throws {
        bench.apply(.flow(.raiseVersion))
        for name in ["a", "b"] {
            submit(try submission(name))
            try run(name)
        }
        bench.apply(.job(.prune(time: Bench.at(1e7))))
        var job = try submission("c")
        job.id = JobID(rawValue: "2aaaaaaaaaaa")
        submit(job)
        #expect(try self["2a"].number == 3)
        #expect((try? self["2"]) == nil)
    }

    @Test mutating func aJobWaitsForTheStartOfAnother() throws {
        submit(try submission("a"))
        submit(try submission("b", after: [("a", .start)]))
        bench.begin()
        try expect(ready: "", "b", says: "Waits for the start of 'a'")
        bench.started()
        try expect(ready: "b", "a", says: "running")
    }

    @Test mutating func aStartStaysWithinItsBounds() throws {
        submit(try submission("a") { $0.bound([.notBefore: 10, .notAfter: 100]) })
        #expect(try self["a"].waitReason?.code == .notBefore)
        _ = bench.refusal(.job(.begin(job: Bench.id(1), node: Bench.node, time: Bench.at(9))))
        bench.begin(at: 30)
        #expect(bench.job.specification.scheduling.timeLimit == .seconds(70))
        _ = bench.refusal(.flow(.expire(job: Bench.id(1), time: Bench.at(200))))
        _ = bench.refusal(.job(.submit(try submission("b") { $0.bound([.notBefore: 20, .notAfter: 10]) })))
    }

    @Test mutating func aHeldArrayExpiresWhenItsTimeLimitNoLongerFits() throws {
        submit(
            try submission("a") {
                $0.bound([.hold: 0, .notAfter: 100])
                ($0.array, $0.scheduling.timeLimit) = (.init(indices: .init(count: 9)), .seconds(60))
            }
        )
        #expect(bench.state.jobs(in: .expiring).map(\.latestStart) == [Bench.at(40)])
        _ = bench.refusal(.flow(.expire(job: Bench.id(1), time: Bench.at(40))))
        bench.apply(.flow(.expire(job: Bench.id(1), time: Bench.at(41))))
        try expect(ready: "", "a", says: "failed: Tasks: 0 done, 9 failed")
    }

    @Test(arguments: [false, true])
    mutating func aTokenEndsWithItsJobOrItsOrigin(isRevoked: Bool) throws {
        let hash = String(repeating: "a", count: 64)
        let key = UserKey(
            hash: hash,
            kind: .token,
            user: Bench.user,
            role: .submit,
            created: time,
            expires: Bench.at(99)
        )
        bench.apply(.user(.createKey(key)))
        var job = try submission("a")
        job.token = key
        job.token?.origins = [.token(id: key.id)]
        submit(job)
        #expect(bench.job.activeToken == nil)
        bench.begin()
        #expect(bench.job.activeToken == job.token)
        if isRevoked {
            let changed = bench.apply(.user(.revokeKey(id: key.id, by: Bench.user, time: time)))?.changed
            #expect(changed == [job.id])
        } else {
            try run("a")
        }
        #expect(bench.job.activeToken == nil)
    }

    @Test(arguments: [
        (UserKey.Origin(serial: "1f"), false), (UserKey.Origin(serial: "2f"), true),
        (UserKey.Origin.token(id: "gone"), false),
    ])
    mutating func aRevocationBeforeTheSubmissionEndsTheToken(origin: UserKey.Origin, isKept: Bool) throws {
        let revocation = Revocation(.certificate(serial: "1f", issuer: "ab"), by: Bench.user, time: time)
        bench.apply(.trust(.revoke(revocation)))
        var job = try submission("a") { $0.array = .init(indices: .init(count: 9)) }
        job.token = UserKey(hash: "", kind: .token, user: Bench.user, role: .submit, created: time, expires: time)
        job.token?.origins = [origin]
        submit(job)
        for name in ["a", "a[0]", "a[8]"] { #expect(try (self[name].token != nil) == isKept) }
    }

    @Test(arguments: [("ada--pc", true), ("bo--pc", false)])
    mutating func theNodeOfAnotherUserEndsTheTokenOfAllTasks(node: String, isKept: Bool) throws {
        var job = try submission("a") { $0.array = .init(indices: .init(count: 9)) }
        job.token = UserKey(hash: "", kind: .token, user: Bench.user, role: .submit, created: time, expires: time)
        submit(job)
        bench.apply(.job(.begin(job: try self["a[0]"].id, node: NodeID(rawValue: node), time: time)))
        for task in ["a[0]", "a[1]", "a[8]"] { #expect(try (self[task].token != nil) == isKept) }
    }
}

extension JobSpecification {
    fileprivate mutating func bound(_ seconds: [StartKey: Double]) {
        for (key, time) in seconds {
            extraKeys[key.rawValue] = ExtraKey(Bench.at(time).secondsText, version: 10, isPrivate: false)
        }
    }
}
