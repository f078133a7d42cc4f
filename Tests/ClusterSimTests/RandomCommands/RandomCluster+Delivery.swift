import ClusterState
import DeliveryRules
import JobModel

extension RandomCluster {
    /// A command for a service or function that follows a branch, or a file that makes one do so.
    func deliveryCommand() -> Command? {
        guard !dice.oneIn(4), let parent = anyJob(preferring: { $0.delivery != nil }), let status = parent.delivery,
            let dataset = status.settings.job.outputDataset
        else { return followingFile() }
        let revision = status.revision
        let commit = String(repeating: dice.pick(["a", "b", "c"]), count: 40)
        let job = status.settings.job(building: commit, for: parent.specification)
        return Command(
            dice.pick([
                DeliveryCommand.beginBuild(
                    parent: parent.id,
                    revision: revision,
                    commit: commit,
                    build: submission(of: job, by: parent.submitter)
                ),
                .failBuild(parent: parent.id, revision: revision, reason: "Its test failed.", time: now),
                .deliverImage(parent: parent.id, revision: revision, image: DatasetVersionID(dataset, 1), time: now),
            ])
        )
    }

    private func followingFile() -> Command? {
        guard let parent = anyJob(preferring: { $0.service != nil || $0.function != nil }),
            parent.service != nil || parent.function != nil
        else { return nil }
        let dataset = DatasetID(personal: "images", of: parent.submitter)
        var build = JobSpecification(name: "build", kind: .batch, image: BuildSettings.builderImage)
        guard let source = BuildSettings.Source(text: "https://example.org/a#\(dice.name)") else { return nil }
        build.setBuild(BuildSettings(source: source), output: dataset)
        var file = parent.specification
        file.setImage(dataset, number: nil)
        file.delivery = DeliverySettings(job: build)
        file.after = []
        let applied = submission(of: state.withDeliveredImage(file, replacing: parent), by: parent.submitter)
        return parent.service == nil
            ? .function(.applyFunction(applied, skipped: nil)) : .service(.applyService(applied))
    }
}
