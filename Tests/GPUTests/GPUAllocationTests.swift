import ResourceSamples
import Testing

@testable import GPU

@Suite struct GPUAllocationTests {
    private func offered(_ vendor: DeviceSample.Vendor, _ variables: String...) -> [Int] {
        let allocation = GPUAllocation(environment: ["SLURM_JOB_ID=7"] + variables)
        return (0..<3).filter { index in
            allocation?.contains(DeviceSample(vendor: vendor, index: index, uuid: "GPU-\(index)", name: "")) == true
        }
    }

    @Test func `a Slurm job has only the devices that it was given`() {
        #expect(offered(.nvidia, "CUDA_VISIBLE_DEVICES=1,GPU-2") == [1, 2])
        #expect(offered(.nvidia, "CUDA_VISIBLE_DEVICES=NoDevFiles").isEmpty)
        #expect(offered(.nvidia).isEmpty)
        #expect(GPUAllocation(environment: ["CUDA_VISIBLE_DEVICES=1"]) == nil)
    }

    @Test func `constrained devices are renumbered for NVIDIA, but not in sysfs`() {
        #expect(offered(.nvidia, "CUDA_VISIBLE_DEVICES=0", "SLURM_JOB_GPUS=2") == [0])
        #expect(offered(.amd, "ROCR_VISIBLE_DEVICES=0", "SLURM_JOB_GPUS=2") == [2])
    }
}
