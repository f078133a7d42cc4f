import JobModel
import Testing

@testable import Secrets

struct JobSecretsTests {
    @Test(arguments: [false, true])
    func `The stored list holds variables, then private parts, then the seed of a gang`(isGang: Bool) {
        var job = JobSpecification(name: "job", kind: .batch, image: .rootFolder(path: "/"))
        job.environment = [.init(name: "A", value: "")]
        if isGang { job.gang = GangSettings(count: 2) }
        let stored = isGang ? ["value", "part", "seed"] : ["value", "part"]
        let seed: String? = isGang ? "seed" : nil
        let secrets = JobSecrets(values: stored, of: job)
        #expect(secrets.environment == ["value"])
        #expect(secrets.sensitiveFields == ["part"])
        #expect(secrets.gangSeed == seed)
        #expect(secrets.values == stored)
    }
}
