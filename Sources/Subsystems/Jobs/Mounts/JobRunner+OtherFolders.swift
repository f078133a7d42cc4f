import ClusterState
import FileJournal
import JobModel

extension JobRunner {
    /// Keeps the scheduler from placing the job here again, because a mount is not the folder that it had before.
    func reportFault(_ other: OtherFolder, of record: JobRecord) -> MountFault {
        // The key of a gang covers all its members, of which another may have its folder here.
        let lifetime = Duration.seconds(record.gangID == nil ? 900 : 60)
        let fault = MountFault(
            need: RequiredPath(
                key: .earlierFolders(of: record.gangID ?? record.id),
                path: other.source,
                absence: .otherFolder(other, until: .now + lifetime),
                name: other.source
            ),
            state: .present,
            job: record.id
        )
        settings.mounts.recordFault(fault)
        return fault
    }
}
