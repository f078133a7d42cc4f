/// The version of all of Godwit's programs: they are released together.
///
/// It must change whenever the state format does. A 0.1.0 agent re-registers only if its version differs from the
/// recorded one, so otherwise a downgraded agent would still count as upgraded.
package let productVersion = "0.6.0"
