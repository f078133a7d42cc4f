import Providers
import Testing

/// What every provider promises, tried on one of them.
struct Conformance {
    let provider: any Provider
    /// Makes a machine there.
    let launch: LaunchParameters
    /// Nobody else has machines under this name or under one that begins with it.
    var clusterID = "suite-\(UInt32.random(in: .min ... .max))"

    private func machineIdentity(_ name: String, _ digit: Character) -> MachineIdentity {
        MachineIdentity(clusterID: clusterID, name: name, token: String(repeating: digit, count: 16))
    }

    func run() async throws {
        let (first, second) = (machineIdentity("small-1", "a"), machineIdentity("small-2", "b"))
        var foreign = machineIdentity("small-3", "c")
        foreign.clusterID += "-other"
        try await expect([:])
        try await provider.destroy(first)
        try await provider.suspend(first)
        try await withThrowingTaskGroup { group in
            for machine in [first, second, foreign] { group.addTask { try await provider.start(machine, launch) } }
            try await group.waitForAll()
        }
        try await expect([first: .running, second: .running])

        // Another leader asks again, with another certificate.
        var again = launch
        again.identity += "\n"
        try await provider.start(first, again)
        try await expect([first: .running, second: .running])

        for _ in 0..<2 {
            try await provider.suspend(first)
            try await expect([first: .suspended, second: .running])
        }
        again.isResuming = true
        for _ in 0..<2 {
            try await provider.start(first, again)
            try await expect([first: .running, second: .running])
        }

        // A late order for an earlier machine of that name.
        try await provider.destroy(machineIdentity("small-1", "d"))
        try await provider.suspend(machineIdentity("small-1", "d"))
        try await expect([first: .running, second: .running])

        for _ in 0..<2 {
            try await provider.destroy(first)
            try await expect([second: .running])
        }
        let error = await #expect(throws: ProviderError.self) { try await provider.start(first, again) }
        #expect(error?.kind == .refused, "what is gone is not woken")
        let next = machineIdentity("small-1", "e")
        try await provider.start(next, launch)
        try await provider.suspend(second)
        try await expect([next: .running, second: .suspended])
        for machine in [next, second] { try await provider.destroy(machine) }
        try await expect([:])

        #expect(try await provider.list(of: foreign.clusterID) == [ProviderMachine(foreign, .running)])
        try await provider.destroy(foreign)
        try await expect([:], of: foreign.clusterID)
    }

    /// Waits until the provider lists these and no others, each once.
    private func expect(
        _ wanted: [MachineIdentity: ProviderMachine.Condition],
        of other: String? = nil,
        sourceLocation: SourceLocation = #_sourceLocation
    ) async throws {
        let wanted = wanted.map { ProviderMachine($0.key, $0.value) }.sorted { $0.identity.name < $1.identity.name }
        let end = ContinuousClock.now + .seconds(120)
        while true {
            let found = try await provider.list(of: other ?? clusterID).sorted { $0.identity.name < $1.identity.name }
            if found == wanted || ContinuousClock.now > end {
                return try #require(found == wanted, sourceLocation: sourceLocation)
            }
            try await Task.sleep(for: .milliseconds(100))  // polls: the provider
        }
    }
}

@Test func theTwinConforms() async throws {
    try await Conformance(provider: InMemoryProvider(), launch: LaunchParameters(className: "small")).run()
}
