import Testing

/// The converter warns of exactly the options that the `srun` of godwit-init refuses.
struct StepOptionTests {
    @Test func bothListsAreEqual() throws {
        func options(in path: String, until end: String) throws -> [Substring] {
            let text = try Repository.text(of: path)
            let rest = text[try #require(text.firstRange(of: "n:ntasks=")).lowerBound...]
            return rest[..<(try #require(rest.firstRange(of: end)).lowerBound)].split { " \n\"\\".contains($0) }
        }
        let known = try options(in: "Sources/Programs/godwit-init/step_options.c", until: ";")
        #expect(try options(in: "Sources/Client/ForeignJobs/JobSteps.swift", until: ".fields") == known)
    }
}
