import Providers
import Testing

/// Runs the contract test, with the patience that a provider on this computer needs.
func testContract(
    _ provider: any Provider,
    _ launch: LaunchParameters,
    isMachinesOnly: Bool = false,
    timeout: Duration = .seconds(120)
) async throws {
    var contract = ProviderContract(provider, launch: launch, isMachinesOnly: isMachinesOnly)
    contract.timeout = timeout
    contract.interval = .milliseconds(100)
    try await contract.run()
}

struct ContractTests {
    private let launch = LaunchParameters(className: "small")
    private let twin = InMemoryProvider()
    private let foreign = MachineIdentity(clusterID: "lab-pool", name: "small-1", token: "0123456789abcdef")

    enum Fault: CaseIterable {
        case ignoresTokens, listsOthers, wakesByCreating, forgetsToSuspend, refusesOne
    }

    private struct Faulty: Provider {
        let twin: InMemoryProvider
        let fault: Fault

        func start(_ machine: MachineIdentity, _ launch: LaunchParameters) async throws(ProviderError) {
            if fault == .refusesOne, machine.name == "contract-2" { throw ProviderError(.refused, "no quota") }
            var launch = launch
            if fault == .wakesByCreating { launch.isResuming = false }
            try await twin.start(machine, launch)
        }

        func suspend(_ machine: MachineIdentity) async {
            if fault != .forgetsToSuspend { await twin.suspend(machine) }
        }

        func destroy(_ machine: MachineIdentity) async {
            for other in await twin.list(of: machine.clusterID).map(\.identity)
            where other == machine || fault == .ignoresTokens && other.name == machine.name {
                await twin.destroy(other)
            }
        }

        func list(of clusterID: String) async -> [ProviderMachine] {
            await twin.list(of: fault == .listsOthers ? "lab-pool" : clusterID)
        }
    }

    @Test func theTwinPassesAndKeepsNothing() async throws {
        let owner = ProviderContract.newOwner()
        #expect(ProviderContract.isOwner(owner))
        try await ProviderContract(twin, launch: launch, owner: owner).run()
        #expect(await twin.routes.count == 1)
        #expect(await twin.machines.isEmpty)
        #expect(await twin.resources(of: owner).isEmpty)
    }

    @Test(arguments: [
        (Fault.ignoresTokens, "another token"), (.listsOthers, "somebody else"), (.wakesByCreating, "is refused"),
        (.forgetsToSuspend, "suspended and woken"), (.refusesOne, "no quota"),
    ])
    func aFaultIsNamedAndOnlyTheTestsMachinesAreRemoved(fault: Fault, words: String) async throws {
        await twin.set(foreign, to: .running)
        var contract = ProviderContract(Faulty(twin: twin, fault: fault), launch: launch)
        contract.timeout = .zero
        let failure = try await #require(throws: ProviderContract.Failure.self) { try await contract.run() }
        #expect(failure.description.contains(words))
        #expect(await Array(twin.machines.keys) == [foreign])
    }

    @Test func theMachinesOfASiteAreLeftAlone() async throws {
        await twin.set(foreign, to: .running)
        try await testContract(SiteProvider(twin, network: CloudNetwork(owner: "lab", name: "a"), route: nil), launch)
        #expect(await Array(twin.machines.keys) == [foreign])
    }
}
