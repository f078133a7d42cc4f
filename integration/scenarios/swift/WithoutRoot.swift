import LinuxSystem

/// One check each from three modules of the stage `hpc`, which sets up its own agents and a real Slurm.
struct WithoutRoot: Scenario {
    static let name = "WithoutRoot"
    static let promise = "an agent without root runs containers, starts pilots on Slurm, and mirrors a job to Slurm"

    func run(_ run: ScenarioRun) async throws {
        for (module, check) in [("rootless", "containers"), ("pilots", "burst"), ("mirrored", "whole_life")] {
            let words = ["--programs", run.programs, "--check", check, module]
            try await run.runChecks(ProgramCommand("integration/stages/hpc/run", words), within: .seconds(400))
        }
    }
}
