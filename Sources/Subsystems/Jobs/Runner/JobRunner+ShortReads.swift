import ClusterState
import JobModel

extension JobRunner {
    /// Puts the job's result in doubt if the freeze that has just begun made its program lose bytes.
    func checkFrozenReads(of key: ContainerKey) async {
        guard await host.abilities.checkpoints?.hasShortenedRead(key) == true else { return }
        await reportDoubt(
            Doubt(.input, "It was frozen while `dd` with `count` and without `iflag=fullblock` read from a device")
        )
    }
}
