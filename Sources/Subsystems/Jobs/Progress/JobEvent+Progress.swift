import ClusterState
import JobModel

extension JobEvent {
    static func progressUnreadable(_ problem: String) -> Self {
        Self(
            .warned,
            code: "progressUnreadable",
            "Its progress file cannot be read: \(problem). Name a regular file that the job's user may read."
        )
    }

    static func progressNotFound(in runTime: Duration) -> Self {
        Self(
            .warned,
            code: "progressNotFound",
            "No progress was found in \(runTime.text). Compare the key `progress` with what the job writes, and let the "
                + "program flush its output, for example with `python -u`."
        )
    }
}
