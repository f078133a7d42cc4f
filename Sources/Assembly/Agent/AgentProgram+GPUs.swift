import AgentConfiguration
import GPU
import JobModel
import LinuxSystem

extension AgentProgram {
    /// If this process was started as the CUDA helper, serves driver calls and never returns.
    package static func serveCUDAIfAsked() {
        if CommandLine.arguments.dropFirst() == [CUDAHelper.argument] { CUDAHelper.serve() }
        if CommandLine.arguments.count == 3, CommandLine.arguments[1] == CUDAHelper.trialArgument {
            CUDAHelper.runTrial(on: CommandLine.arguments[2])
        }
    }

    /// `godwitd doctor --gpu-test`.
    package static func testGPUs(configurationPath: String?, asJSON: Bool) async throws {
        let configuration = try readConfiguration(path: configurationPath, role: .worker)
        let criu = await probe(configuration).result.facts.criu
        var test = GPUSelfTest(configuration, criu: criu?.works == true ? criu?.tool.path : nil)
        await test.run()
        let reports = test.reports
        let passed = reports.count { $0.isPresent }
        let failed = reports.count { $0.isRequired && !$0.isPresent }
        let summary = "\n\(passed) passed, \(failed) failed, \(reports.count - passed - failed) skipped.\n"
        let rows = DoctorReport.rows(reports, required: "FAILED ", optional: "skipped")
        write(asJSON ? DoctorReport.json(reports) : rows + summary + GPUSelfTest.caveat + "\n")
        if failed > 0 { throw Failure("the GPU test failed; the report names the remedies") }
    }

    /// The `godwitd doctor` row about GPU checkpoints; empty if no NVIDIA driver is installed.
    static func gpuCheckpointCapability() async -> [PrerequisiteReport] {
        let inventory = GPUInventory()
        _ = try? await inventory.devices()
        guard let driver = inventory.driverVersion else { return [] }
        guard GPUInventory.supportsCheckpoints(driver: driver) else {
            let cost = "Jobs with `resources.gpus.checkpoint` are not placed on this node."
            return [.absent("gpu.checkpoints", "driver \(driver)", cost: cost, remedy: "Install driver 580 or newer.")]
        }
        return [.present("gpu.checkpoints", "opt-in; has never run on a real GPU, so try `godwitd doctor --gpu-test`")]
    }
}
