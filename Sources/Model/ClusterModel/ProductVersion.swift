/// The version of all of Godwit's programs: they are released together.
///
/// It must change whenever the version of the state does. Agents of 0.1.0 register anew only when this text differs
/// from their record, so one that was taken back would go on counting as upgraded.
package let productVersion = "0.6.0"
