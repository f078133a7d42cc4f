import JobModel
import ClusterState
import Testing

struct GPUKindTests {
    @Test func aJobGoesToTheNodeThatHasItsKindOfGPU() {
        var bench = Bench()
        for (number, model) in ["Tesla T4", "NVIDIA H100"].enumerated() {
            bench.node(number + 1) { ($0.deviceCount, $0.gpus) = (1, [GPUKind(model: model)]) }
        }
        for (number, model) in ["A100", "H100", "H100", "T4"].enumerated() {
            bench.job(number) { ($0.resources.gpus, $0.resources.gpuKind) = (1, GPUKind(model: model)) }
        }
        bench.plan()
        #expect((0...3).map(bench.place) == [nil, Bench.node(2), nil, Bench.node(1)])
    }
}
