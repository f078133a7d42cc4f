import JobModel
import Testing

@testable import godwit

/// What people may write as an argument.
struct OptionTests {
    @Test(arguments: [
        ("250ms", 250), ("1.5s", 1500), ("5m", 300_000), ("1h30min", 5_400_000), ("2d", 172_800_000), ("0s", 0),
        ("48:00:00", 172_800_000), ("1-00:00:01", 86_401_000), ("PT2M", 120_000), ("1w", 604_800_000), ("10 s", 10_000),
    ])
    func durationMeansTheSameAsInAJobFile(text: String, milliseconds: Int) throws {
        #expect(try parseDuration(text) == .milliseconds(milliseconds))
        #expect(try Duration(text: text) == .milliseconds(milliseconds))
    }

    @Test(arguments: [("30m1h", 5400), ("1h1h", 7200), (".5h", 1800), ("5.s", 5), ("2.000000000000000000000s", 2)])
    func optionsAlsoAcceptLooserDurations(text: String, seconds: Int) throws {
        #expect(try parseDuration(text) == .seconds(seconds))
    }

    @Test(arguments: ["", "10", "1h30", "s", ".s", "-1s", "1h-1s", "1.2.3s", "1y", "1e9s", "1:30"])
    func malformedDurationIsRefused(text: String) {
        #expect(throws: ArgumentProblem.self) { try parseDuration(text) }
    }

    @Test(arguments: ["12000d", "99999999d"])
    func veryLongDurationIsRefused(text: String) {
        #expect(throws: ArgumentProblem(description: "longer than 30 years")) { try parseDuration(text) }
    }

    @Test func timeOfDayIsNotAnAge() {
        #expect(throws: ArgumentProblem.self) { try TimeArgument("09:00:00") }
    }

    /// Sizes, with their bytes in most options, in `godwit run` and in a batch script; nil is a refusal.
    private static let sizes: [(String, Int64?, Int64?, Double?)] = [
        ("64B", 64, 64, 64),
        ("2kB", 2000, 2000, 2048),
        ("1GiB", 0x4000_0000, 0x4000_0000, 0x1p30),
        ("1Gi", 0x4000_0000, 0x4000_0000, nil),
        ("1.5 MiB", 1_572_864, 1_572_864, nil),
        (".5KiB", 512, 512, 512),
        ("2.KiB", 2048, 2048, nil),
        ("2GB", 2_000_000_000, 2_000_000_000, 0x1p31),
        ("2G", 2_000_000_000, 0x8000_0000, 0x1p31),
        ("1T", 1_000_000_000_000, 0x100_0000_0000, 0x1p40),
        ("512m", nil, 0x2000_0000, 0x1p29),
        ("1gib", nil, nil, 0x1p30),
        ("5", nil, nil, 5_242_880),
        ("0MiB", nil, nil, 0),
        ("8388608TiB", nil, nil, 0x1p63),
        ("-1MiB", nil, nil, nil),
        ("", nil, nil, nil),
    ]

    @Test func sizeHasTheMeaningOfItsContext() {
        for (text, inOption, inRun, inScript) in Self.sizes {
            #expect((try? parseMemory(text))?.rawValue == inOption, "\(text)")
            #expect((try? parseDockerMemory(text))?.rawValue == inRun, "\(text)")
            #expect(binaryBytes(text, unit: 0x1p20) == inScript, "\(text)")
        }
    }

    @Test func vcpusArePositiveAndFinite() throws {
        #expect(try parseVCPUs("1.5") == 1.5)
        #expect(try parseVCPULimit("none") == .none)
        #expect(try parseVCPULimit("2") == .vcpus(2))
        for wrong in ["", "0", "-1", "nan", "inf", "5000", "two"] {
            #expect(throws: ArgumentProblem.self, "\(wrong)") { try parseVCPUs(wrong) }
        }
    }

    @Test func theIdentityIsGuessedBeforeParsing() {
        #expect(Program.likelyIdentity(in: ["status", "--identity", "a.pem"]) == "a.pem")
        #expect(Program.likelyIdentity(in: ["--identity=a=b.pem", "status"]) == "a=b.pem")
        #expect(Program.likelyIdentity(in: ["status", "--identity"]) == nil)
        #expect(Program.likelyIdentity(in: ["job", "exec", "a", "--", "--identity", "a.pem"]) == nil)
    }

    @Test func globalOptionsMayStandFirst() {
        #expect(
            Program.hoistingGlobalOptions(["-o", "json", "--agent=a:1", "job", "list"])
                == ["job", "list", "-o", "json", "--agent=a:1"]
        )
        #expect(
            Program.hoistingGlobalOptions(["--color", "never", "job", "show", "--", "-x"])
                == ["job", "show", "--color", "never", "--", "-x"]
        )
        #expect(Program.hoistingGlobalOptions(["job", "-o", "json"]) == ["job", "-o", "json"])
        #expect(Program.hoistingGlobalOptions(["--help"]) == ["--help"])
    }
}
