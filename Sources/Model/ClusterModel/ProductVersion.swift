/// The version of all of Godwit's programs: they are released together.
///
/// It must change whenever the state version does. Agents of 0.1.0 register again only when this text differs from
/// their record, so a downgraded one would still count as upgraded.
package let productVersion = "0.6.0"
