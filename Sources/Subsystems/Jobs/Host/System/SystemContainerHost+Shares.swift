import Containers
import JobModel
import LinuxSystem
import Synchronization

extension SystemContainerHost {
    /// Emulates CPU weights for containers without a cgroup by setting CPU limits; runs at most twice a second.
    func rebalanceProcessors() {
        let now = MonotonicClock.nanoseconds()
        let isDue = lastRebalance.withLock { last in
            guard now - last >= 500_000_000 else { return false }
            last = now
            return true
        }
        guard isDue else { return }
        let trees = openContainers.sorted().compactMap { key in
            (try? runtime.group(of: id(key)) as? ProcessTree).flatMap { tree in
                (try? tree.cpuDemand()).map { (tree, $0) }
            }
        }
        for (tree, share) in zip(trees, ProcessorShares.plan(trees.map(\.1), processors: Machine.processorCount)) {
            // The container may just have been removed.
            try? tree.0.restrictCPU(to: share.limit.map { VCPUCount($0) }, on: share.processors)
        }
    }
}
