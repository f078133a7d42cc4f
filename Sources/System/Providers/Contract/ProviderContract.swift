internal import ClusterModel
internal import Waiting

/// Tests a provider against the promises of ``Provider`` and ``CloudProvider``, with real machines.
///
/// It repeats uncertain calls, as the leader does, and touches only what carries its own random owner.
package struct ProviderContract: Sendable {
    /// A broken promise, or a call that was refused.
    package struct Failure: Error, CustomStringConvertible {
        package var description: String
        /// Whether machines or resources of the test may still exist.
        package var hasLeftovers = false
    }

    /// How long a call may stay uncertain, or a change may take to show.
    package var timeout = Duration.seconds(900)
    /// The longest pause between two calls that wait for the same thing.
    package var interval = Duration.seconds(5)
    /// Receives each promise before it is tested.
    package var report: @Sendable (String) -> Void = { _ in }

    let provider: any Provider
    /// Nil if only machines are tested.
    let cloud: (any CloudProvider)?
    let owner: String
    private let launch: LaunchParameters

    package init(
        _ provider: any Provider,
        launch: LaunchParameters,
        owner: String = newOwner(),
        isMachinesOnly: Bool = false
    ) {
        // A site's provider would replace the test's owner with that of the site's real machines.
        let provider: any Provider = (provider as? SiteProvider)?.cloud ?? provider
        let lacksProgram = (provider as? ExecProvider).map { $0.cloudProgram == nil } ?? false
        self.provider = provider
        self.launch = launch
        self.owner = owner
        cloud = isMachinesOnly || lacksProgram ? nil : provider as? any CloudProvider
    }

    /// Returns an owner that nobody else has.
    package static func newOwner() -> String { "contract-" + hexDigits(UInt64.random(in: 0..<1 << 48), count: 12) }

    /// Whether ``newOwner()`` may have returned this; no cluster has such an owner.
    package static func isOwner(_ text: String) -> Bool { text.wholeMatch(of: /contract-[0-9a-f]{12}/) != nil }

    /// Tests all promises up to the first broken one, and then removes what it has made.
    package func run() async throws(Failure) {
        var failure: Failure?
        var hasBegun = false
        do {
            try await step("A new owner has nothing") {
                // Not repeated, so that wrong settings show at once.
                let found = try await provider.list(of: owner)
                try require(found.isEmpty, "it lists \(Self.text(found)), which belong to somebody else")
                let resources = try await cloud?.resources(of: owner) ?? []
                try require(resources.isEmpty, "it lists \(resources), which belong to somebody else")
            }
            hasBegun = true
            var launch = launch
            if let cloud { launch.options.merge(try await testNetwork(cloud, options: launch.options)) { $1 } }
            try await testMachines(launch)
            if let cloud { try await testResources(cloud, launch) }
        } catch {
            failure = error
        }
        do {
            if hasBegun { try await cleanUp() }
        } catch {
            let texts = [failure?.description, error.description].compactMap(\.self)
            throw Failure(description: texts.joined(separator: ". "), hasLeftovers: true)
        }
        if let failure { throw failure }
    }

    /// Removes all that a test with this owner has made.
    package func cleanUp() async throws(Failure) {
        do {
            try await step("Everything can be removed, also twice") {
                // Only the test's own, even if a faulty provider lists others.
                let own = [first, second, successor, copy, stranger]
                // A new machine may not be listed yet. An error shows below, if its machine is still there.
                for machine in own { try? await provider.destroy(machine) }
                for owner in [owner, stranger.clusterID] {
                    try await repeating {
                        let left = try await provider.list(of: owner).filter { own.contains($0.identity) }
                        for machine in left where machine.condition != .stopping {
                            try await provider.destroy(machine.identity)
                        }
                        try awaiting(left.isEmpty, "it still lists \(Self.text(left))")
                    }
                }
                if let cloud { try await removeResources(cloud) }
            }
        } catch {
            throw Failure(description: error.description, hasLeftovers: true)
        }
    }

    // MARK: Machines

    var first: MachineIdentity { machine("contract-1", "a") }
    var second: MachineIdentity { machine("contract-2", "b") }
    /// A later machine with the name of the first.
    var successor: MachineIdentity { machine("contract-1", "c") }
    /// The machine that starts from an image.
    var copy: MachineIdentity { machine("contract-3", "d") }
    /// A machine of another cluster, whose owner begins like ours.
    var stranger: MachineIdentity { machine("contract-4", "e", of: owner + "-other") }

    private func machine(_ name: String, _ digit: Character, of other: String? = nil) -> MachineIdentity {
        MachineIdentity(clusterID: other ?? owner, name: name, token: String(repeating: digit, count: 16))
    }

    /// Leaves `successor` running and `second` suspended.
    private func testMachines(_ launch: LaunchParameters) async throws(Failure) {
        // Another leader asks with another certificate.
        var again = launch
        again.identity += "\n"
        again.userData?.append("\n")
        var waking = again
        waking.isResuming = true

        try await step("Stopping a missing machine is no error") {
            try await repeating { try await provider.destroy(first) }
            try await repeating { try await provider.suspend(first) }
        }
        try await step("Machines start at the same time, and are listed for their owner alone") {
            // Every call ends before a failure is thrown, so that the removal finds all machines.
            let failures = await withTaskGroup(of: String?.self) { group in
                for machine in [first, second, stranger] {
                    group.addTask {
                        do { try await repeating { try await provider.start(machine, launch) } } catch {
                            return "\(error)"
                        }
                        return nil
                    }
                }
                return await group.reduce(into: [String]()) { all, failure in all += failure.map { [$0] } ?? [] }
            }
            try require(failures.isEmpty, failures.first ?? "")
            try await expect([first: .running, second: .running])
        }
        try await step("A repeated start makes no second machine") {
            try await repeating { try await provider.start(first, again) }
            try await expect([first: .running, second: .running])
        }
        try await step("A call with another token or owner leaves a machine alone") {
            var disguised = stranger
            disguised.clusterID = owner
            for other in [machine(second.name, "f"), disguised] {
                try await repeating { try await provider.suspend(other) }
                try await repeating { try await provider.destroy(other) }
            }
            try await expect([first: .running, second: .running])
        }
        try await step("A machine is suspended and woken, also twice") {
            for _ in 0..<2 {
                try await repeating { try await provider.suspend(first) }
                try await expect([first: .suspended, second: .running])
            }
            for _ in 0..<2 {
                try await repeating { try await provider.start(first, waking) }
                try await expect([first: .running, second: .running])
            }
        }
        try await step("A machine is destroyed, also twice") {
            for _ in 0..<2 {
                try await repeating { try await provider.destroy(first) }
                try await expect([second: .running])
            }
        }
        try await step("Waking a destroyed machine is refused") {
            do {
                try await repeating { try await provider.start(first, waking) }
            } catch let error as ProviderError where error.kind == .refused {
                return
            }
            try require(false, "the call succeeded")
        }
        try await step("The other owner's machine is unharmed") {
            try await expect([stranger: .running], of: stranger.clusterID)
            try await repeating { try await provider.destroy(stranger) }
            try await expect([:], of: stranger.clusterID)
        }
        try await step("A name can be used again") {
            try await repeating { try await provider.start(successor, launch) }
            try await repeating { try await provider.suspend(second) }
            try await expect([successor: .running, second: .suspended])
        }
    }

    // MARK: Checks

    func step<Value>(_ promise: String, _ body: () async throws -> Value) async throws(Failure) -> Value {
        report(promise)
        do { return try await body() } catch { throw Failure(description: "\"\(promise)\" does not hold: \(error)") }
    }

    func require(_ holds: Bool, _ complaint: String) throws(Failure) {
        guard holds else { throw Failure(description: complaint) }
    }

    /// Has ``repeating(_:)`` try again unless this holds.
    func awaiting(_ holds: Bool, _ complaint: String) throws(ProviderError) {
        guard holds else { throw ProviderError(.uncertain, complaint) }
    }

    /// Repeats `body` while it is uncertain, for at most ``timeout``.
    @discardableResult
    func repeating<Value>(_ body: () async throws -> Value) async throws -> Value {
        try await withRetries(
            Backoff(first: min(interval, .milliseconds(100)), maximum: interval),
            within: timeout,
            if: { ($0 as? ProviderError)?.kind == .uncertain },
            body
        )
    }

    /// Waits until the provider lists these machines and no others, each once.
    func expect(_ wanted: [MachineIdentity: ProviderMachine.Condition], of other: String? = nil) async throws {
        let wanted = wanted.map { ProviderMachine($0.key, $0.value) }
        try await repeating {
            let found = try await provider.list(of: other ?? owner)
            for machine in found {
                guard case .failed(let reason) = machine.condition else { continue }
                try require(false, "machine \(machine.identity.name) has failed: \(reason)")
            }
            let isEqual = found.count == wanted.count && wanted.allSatisfy(found.contains)
            try awaiting(isEqual, "it lists \(Self.text(found)) instead of \(Self.text(wanted))")
        }
    }

    private static func text(_ machines: [ProviderMachine]) -> String {
        let texts = machines.map { "\($0.identity.name) \($0.condition) \($0.identity.token)" }
        return "[\(texts.sorted().prefix(8).joined(separator: ", "))]"
    }
}
