package import ClusterState
package import JobModel

/// A check that a feature adds to the ``AdmissionChain``.
package protocol AdmissionCheck: Sendable {
    /// Returns the job with what the feature fills in, or throws an `RPCFailure` that refuses it.
    ///
    /// A restart or an imported checkpoint brings a job that has been admitted before, perhaps by another cluster.
    func admit(_ job: JobSpecification, in state: ClusterState) throws -> JobSpecification
}
