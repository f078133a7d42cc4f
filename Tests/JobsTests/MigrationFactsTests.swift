import JobModel
import Testing

@testable import Jobs

/// What a destination is told before it takes a job, and what it needs.
struct MigrationFactsTests {
    @Test(arguments: [
        (4, false, 20), (4, true, 20), (1000, false, 1016), (1000, true, 48),
    ])
    func `Required space covers only the data sent before the job resumes`(memory: Int64, isLazy: Bool, room: Int64) {
        let facts = MigrationFacts(memory: .mebibytes(memory), isLazy: isLazy)
        #expect(facts.requiredSpace == .mebibytes(room))
    }

    @Test(arguments: [true, false])
    func `Post-copy is offered only to a destination that supports it`(supportsPostCopy: Bool) async throws {
        let endpoint = MigrationEndpoint(bytesPerSecond: 0) { _ in MigrationFacts(memory: .gibibytes(1), isLazy: true) }
        let job = JobID(rawValue: "job1aaaaaaaa")
        let b = NodeID(rawValue: "b")
        endpoint.update(.sample(1, of: job, to: b), of: job)
        var request = MigrationRequest(job: job, number: 1)
        request.isInquiry = true
        request.supportsPostCopy = supportsPostCopy
        var told: [Bool] = []
        try await endpoint.send(request, to: b) { part in told.append(try MigrationPart(part.wire).facts.isLazy) }
        #expect(told == [supportsPostCopy])
    }

    @Test(arguments: [VCPUCount(0.25), nil])
    func `The destination learns how many vCPUs the job can use`(usableVCPUs: VCPUCount?) async throws {
        let endpoint = MigrationEndpoint(bytesPerSecond: 0) { _ in MigrationFacts() }
        let job = JobID(rawValue: "job1aaaaaaaa")
        let b = NodeID(rawValue: "b")
        endpoint.update(.sample(1, of: job, to: b), of: job, usableVCPUs: usableVCPUs)
        var told: [VCPUCount?] = []
        try await endpoint.send(MigrationRequest(job: job, number: 1, isInquiry: true), to: b) { part in
            told.append(try MigrationPart(part.wire).facts.usableVCPUs)
        }
        #expect(told == [usableVCPUs])
    }
}
