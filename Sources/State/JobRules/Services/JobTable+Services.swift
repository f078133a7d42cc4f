import JobModel

extension JobTable {
    /// The live services, oldest first.
    package var services: [ServiceView] { jobs(in: .services).compactMap(view) }

    /// The live service that a record is the parent of.
    package func view(_ record: JobRecord) -> ServiceView? {
        guard !record.state.isFinal, let status = record.service, let settings = record.specification.service else {
            return nil
        }
        let instances = Array(jobs(in: .children(of: record.id)))
        return ServiceView(record: record, settings: settings, status: status, instances: instances)
    }
}
