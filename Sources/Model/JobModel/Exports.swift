// The job types use ClusterModel's types throughout, so this module re-exports it.
@_exported public import ClusterModel
