package import ClusterState
package import JobModel

/// A check that a feature adds to the ``AdmissionChain``.
package protocol AdmissionCheck: Sendable {
    /// Returns the job with what the feature fills in, or throws an `RPCFailure` that refuses it.
    ///
    /// It also runs for `job plan`, so it must change nothing else. `owner` is not the caller if an administrator
    /// restarts the job. A restart or an imported checkpoint brings a job that has been admitted before, perhaps by
    /// another cluster.
    func admit(_ job: JobSpecification, of owner: UserID, in state: ClusterState) throws -> JobSpecification
}
