import Foundation
import Testing

@testable import ClusterSim

struct EstimateStudyTests {
    /// Two seeds are too few for the published rates, so the bounds catch only gross regressions.
    @Test("Estimated deadlines are met, and late jobs are warned early", arguments: EstimateStudy.Evidence.allCases)
    func figures(evidence: EstimateStudy.Evidence) {
        let study = EstimateStudy(evidence: evidence, seeds: 1..<3)
        #expect(study.missed.total == 48)
        #expect(study.missed.count <= 4)
        #expect(study.reserved <= 1.3 * study.used)
        #expect(study.booked <= 1.3 * study.used)
        #expect(study.falseAlarms.rate <= 0.15)
        #expect(study.warnedByFault["slowInput"]?.count == 2)
    }

    @Test func theVariationIsThatOfTheShippedTrace() throws {
        let path = "../../../integration/fixtures/traces/hybrid-audio-3676-jobs.csv"
        let text = try String(contentsOf: URL(filePath: #filePath).appending(path: path).standardized, encoding: .utf8)
        let lengths = try JobTrace(text: text, seed: 1).jobs.map(\.runSeconds)
        let mean = lengths.reduce(0, +) / Double(lengths.count)
        let longest = try #require(lengths.max())
        #expect(abs(longest / mean - 1 - EstimateStudy.variationOfTraces) < 0.01)
    }
}
