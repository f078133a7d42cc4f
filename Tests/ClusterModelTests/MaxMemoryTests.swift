import JobFile
import JobModel
import Testing

struct MaxMemoryTests {
    private let plain: Sketch = ["name": "a", "image": "/i", "resources": ["maxMemory": "1GiB"]]

    private func parse(_ document: Sketch) throws -> JobSpecification {
        try JobSpecificationParser.parse(document.node, folder: "/", now: .epoch)
    }

    @Test func aMaximumAloneIsEnough() throws {
        #expect(try parse(plain).resources.memory == .mebibytes(256))
        #expect(try parse(plain.with("resources", ["maxMemory": "64MiB"])).resources.memory == .mebibytes(64))
    }

    @Test func conflictsAreNamed() {
        let cases: [(String, Sketch, String)] = [
            ("resources", ["memory": "2GiB", "maxMemory": "1GiB"], "write at least 2 GiB"),
            ("nodes", 2, "with nodes cannot grow"),
            ("array", ["indices": "1-2", "reuse": true], "with array.reuse cannot grow"),
        ]
        for (key, value, words) in cases {
            let error = #expect(throws: DocumentProblems.self) { try parse(plain.with(key, value)) }
            #expect(error?.description.contains(words) == true, "\(words)")
        }
    }
}
