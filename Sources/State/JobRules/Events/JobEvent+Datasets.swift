import JobModel

extension JobEvent {
    static func pinned(to inputs: [DatasetVersionID]) -> Self {
        let list = inputs.map(\.description).joined(separator: ", ")
        return Self(
            .transferred,
            code: "datasetsPinned",
            "It reads the dataset\(inputs.count > 1 ? "s" : "") \(list)."
        )
    }

    static func denied(_ denial: JobDatasets.Denial) -> Self { Self(.failed, reason: denial.reason, denial.sentence) }
}
