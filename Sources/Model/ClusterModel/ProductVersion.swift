/// The version of all of Godwit's programs: they are released together.
///
/// The version must change whenever the state format does. A 0.1.0 agent re-registers only if its version differs from
/// the one that the cluster has recorded for its node. Without a new version, a node that was downgraded to 0.1.0 would
/// still count as upgraded.
package let productVersion = "0.7.0"
