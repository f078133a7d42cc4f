import ClusterState
import JobModel
import Testing

/// The codes that the state machine gives to audit entries, blockers and decisions.
struct ReasonTests {
    private static func cluster(version: Int) -> Bench {
        var bench = Bench()
        for node in 1...2 { bench.apply(.node(.registerNode(Bench.registration(node) { $0.speaks = version }))) }
        return bench
    }

    @Test(arguments: [9, 10])
    func `An audit entry names its node from version 10 on`(version: Int) {
        var bench = Self.cluster(version: version)
        bench.lose(2, at: 10)
        #expect(bench.state.audit.last?.reason == (version == 10 ? Reason(.nodeLost, node: Bench.nodeID(2)) : nil))
    }

    @Test func `The revocation of a node's identity names the node`() {
        var bench = Self.cluster(version: 10)
        let identity = Revocation.Subject.identity("spiffe://home/site/north/node/n2")
        bench.apply(.trust(.revoke(Revocation(identity, by: Bench.user, time: Bench.at(5)))))
        #expect(bench.state.audit.contains { $0.reason == Reason(.certificateRevoked, node: Bench.nodeID(2)) })
    }

    @Test func `A blocker for a restore is recorded once for each code, however it is worded`() {
        var bench = Self.cluster(version: 10)
        let (job, node) = (Bench.id(1), Bench.nodeID(1))
        func begin(at seconds: Double) {
            if bench.job.assignedNode == nil {
                bench.apply(.job(.assign(job: job, node: node, reason: "Goes to n1.", time: Bench.at(seconds))))
            }
            bench.apply(.job(.begin(job: job, node: node, time: Bench.at(seconds))))
        }
        bench.submit()
        begin(at: 1)
        bench.started()
        bench.checkpoint(on: 1, consumed: .seconds(3), at: 5)
        bench.exited(.lost, at: 100)
        let blockers: [(Reason.Code, String)] = [
            (.checkpointUnavailable, "No answer."), (.checkpointUnavailable, "Timed out."), (.restoreBlocked, "Busy."),
        ]
        for (index, (code, text)) in blockers.enumerated() {
            let seconds = Double(200 + 100 * index)
            begin(at: seconds)
            let failure = RestoreFailure(
                job: job,
                incarnation: bench.job.incarnation,
                generation: CheckpointGeneration(rawValue: 1),
                reason: text,
                isDamaged: false,
                hasExternalCause: true,
                code: code,
                time: Bench.at(seconds)
            )
            bench.apply(.checkpoint(.restoreFailed(failure)))
            #expect(bench.job.waitReason?.code == code && bench.job.message.contains(text))
        }
        let warnings = bench.decisions.filter { $0.kind == .warned }
        #expect(warnings.map(\.cause.code) == [.checkpointUnavailable, .restoreBlocked])
    }

    @Test func `A job that runs out of time fails with a code of its own`() {
        var bench = Bench.running { $0.scheduling.timeLimit = .seconds(10) }
        #expect(bench.job.stateReason == Reason(.running))
        bench.exited(.signalled(number: 9, isOutOfMemory: false), at: 20)
        #expect(bench.job.state == .failed && bench.decisions.last?.cause.code.rawValue == "timeLimit")
    }
}
