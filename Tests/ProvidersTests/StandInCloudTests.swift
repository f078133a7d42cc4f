import LinuxSystem
import Providers
import Testing

/// Against the stand-ins of `integration/stages/providers/with-stand-ins`; `integration/test providers` runs these.
@Suite(.timeLimit(.minutes(20)))
struct StandInCloudTests {
    @Test(arguments: ["azure", "gcp", "opennebula"])
    func theProgramConforms(name: String) async throws {
        let folder = try #require(
            ProcessRunner.environmentVariable("GODWIT_STAND_INS"),
            "run integration/test providers"
        )
        func values(_ suffix: String) throws -> [String: String] {
            let lines = try FileSystem.readText("\(folder)/\(name).\(suffix)").split(separator: "\n")
            let pairs = lines.map { $0.split(separator: "=", maxSplits: 1).map(String.init) }
            return Dictionary(uniqueKeysWithValues: pairs.map { ($0[0], $0[1]) })
        }
        let path = "\(folder)/providers/\(name)"
        let provider = ExecProvider(
            start: path,
            stop: path,
            list: path,
            cloud: path,
            settings: try values("settings"),
            folder: "\(folder)/\(name)",
            environment: ["PATH=/usr/bin:/bin"]
        )
        let launch = LaunchParameters(className: "small", options: try values("options"), identity: "SECRET KEY")
        try await testContract(provider, launch, timeout: .seconds(300))
    }
}
