// A job is described in the cluster's vocabulary, so whoever imports this module gets that too.
@_exported public import ClusterModel
