import JobModel
import Foundation
import Glibc
import OpenID
import Testing

@testable import godwit

/// Mutated inputs must neither crash nor hang the parsers that Godwit has written itself.
///
/// By default each parser gets the same few inputs every time. `GODWIT_FUZZ_SECONDS` gives each that much CPU time, and
/// `GODWIT_FUZZ_SEED` other inputs. A parser runs in a process of its own, which writes each input to a file first.
struct FuzzTests {
    static let key = "GODWIT_FUZZ_WORKER"
    /// CPU time, so that a busy machine is not taken for a hang.
    private static let secondsPerInput = 10

    @Test(arguments: FuzzTarget.allCases) func parserSurvives(target: FuzzTarget) async throws {
        let folder = try TemporaryFolder()
        defer { try? FileManager.default.removeItem(atPath: folder.path) }
        let log = try FileHandle(forWritingTo: URL(filePath: folder.write("log", "")))
        let process = Process()
        process.executableURL = URL(filePath: "/proc/self/exe").resolvingSymlinksInPath()
        process.arguments = ["--testing-library", "swift-testing", "--filter", "FuzzTests/worker"]
        // A backtrace of this program takes longer than the whole test.
        let variables = ["SWIFT_BACKTRACE": "enable=no", Self.key: "\(target.rawValue) \(folder.path)"]
        process.environment = ProcessInfo.processInfo.environment.merging(variables) { $1 }
        process.standardOutput = log
        process.standardError = log
        try await withCheckedThrowingContinuation { (continuation: CheckedContinuation<Void, any Error>) in
            process.terminationHandler = { _ in continuation.resume() }
            do { try process.run() } catch { continuation.resume(throwing: error) }
        }
        guard process.terminationStatus != 0 else {
            let summary = try folder.read("summary")
            if environment("GODWIT_FUZZ_SECONDS") != nil { print("fuzz \(target): \(summary)") }
            return
        }
        let input = try File.read("\(folder.path)/input", limit: 16 << 20)
        let kept = "/tmp/godwit-fuzz-\(target)-\(process.processIdentifier)"
        try File.replace(kept, with: input)
        let isSignal = process.terminationReason == .uncaughtSignal
        let what = !isSignal ? "gave a wrong result" : process.terminationStatus == SIGPROF ? "hung" : "crashed"
        let shown = String(decoding: input.prefix(4000), as: UTF8.self).debugDescription
        let said = try folder.read("log").suffix(2000)
        Issue.record("\(target) \(what) on these \(input.count) bytes, kept in \(kept):\n\(shown)\n\(said)")
    }

    @Test(arguments: [FuzzTarget.multipart, .idToken, .sif, .datasetManifest])
    func everySeedIsAccepted(target: FuzzTarget) throws {
        let folder = try TemporaryFolder()
        for seed in target.seeds {
            try File.replace("\(folder.path)/input", with: seed)
            #expect(try target.read(seed, at: "\(folder.path)/input"))
        }
    }

    @Test func theLongestHeaderOfAPartIsAcceptedHoweverItIsCut() throws {
        let header = "\r\nContent-Disposition: form-data; name=".padding(toLength: 8192, withPad: "a", startingAt: 0)
        let form = "multipart/form-data; boundary=b\n--b\(header)\r\n\r\n\r\n--b--"
        #expect(try FuzzedMultipart.events(Array(form.utf8), pieceBytes: 8198) != nil)
    }

    /// In UTF-16, one byte of U+2200 looks like a quotation mark.
    @Test func claimsInUTF16DoNotPassTheDepthLimit() {
        let json = "{\"\u{2200}\": \(String(repeating: "[", count: 500))\(String(repeating: "]", count: 500))}"
        let isRefused = Claims(json: json.utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xFF)] }) == nil
        #expect(isRefused)
    }

    @Test func aZoneWithAnOffsetOfDaysIsRefused() {
        #expect(ZoneRules(file: FuzzTarget.zoneFile("A-1B,M3.5.0,M10.5.0")) != nil)
        #expect(ZoneRules(file: FuzzTarget.zoneFile("A-999B,M3.5.0,M10.5.0")) == nil)
    }

    @Test(.enabled(if: environment(key) != nil, "runs in the process that parserSurvives starts"))
    func worker() throws {
        let words: [String] = (environment(Self.key) ?? "").split(separator: " ", maxSplits: 1).map(String.init)
        let target = try #require(FuzzTarget(rawValue: words[0]))
        let seconds = environment("GODWIT_FUZZ_SECONDS").flatMap { Int($0) }
        let seed = environment("GODWIT_FUZZ_SEED").flatMap { UInt64($0) } ?? 1
        var mutator = Mutator(seeds: target.seeds, seed: seed, mayGrow: seconds != nil)
        var (count, accepted) = (0, 0)
        let path = "\(words[1])/input"
        try File.replace(path, with: [])
        // Overwritten in place, because a file system may flush a file that is emptied and written again.
        let file = try FileHandle(forWritingTo: URL(filePath: path))
        while seconds.map({ clock() < $0 * 1_000_000 }) ?? (count < target.quickCount) {
            let input = mutator.next()
            try file.seek(toOffset: 0)
            try file.write(contentsOf: input)
            try file.truncate(atOffset: UInt64(input.count))
            var timer = itimerval(it_interval: timeval(), it_value: timeval(tv_sec: Self.secondsPerInput, tv_usec: 0))
            unsafe setitimer(__itimer_which_t(ITIMER_PROF.rawValue), &timer, nil)
            count += 1
            guard try target.read(input, at: path) else { continue }
            accepted += 1
            mutator.keep(input)
        }
        // Inputs that all fail at the first byte would test nothing.
        try #require(accepted > count / 50)
        try Data("seed \(seed), \(count) inputs, \(accepted) accepted".utf8).write(
            to: URL(filePath: "\(words[1])/summary")
        )
    }
}

/// Makes inputs by changing seeds, and earlier inputs that were accepted.
private struct Mutator {
    private var pool: [[UInt8]]
    private let seedCount: Int
    private let mayGrow: Bool
    private var generator: SeededGenerator

    private static let numbers = """
        0 1 -1 00 7 24 60 255 256 65536 2147483647 2147483648 4294967295 9223372036854775807 -9223372036854775808 \
        99999999999999999999 1e308 1e-320 nan inf 0.0000000001 0x10 1970 2200 ٣ ½
        """.split(separator: " ").map { Array($0.utf8) }
    private static let tokens: [[UInt8]] = [
        "\"", "'", "\\", "\n", "\r", "\t", " ", "\0", "{", "}", "[", "]", ",", ":", "-", "/", "*", "?", "=", "%", "#",
        "@",
        ".", "$", "${", "$(", "{{", "}}", "<<", "<<-", "/*", "&a ", "*a", "~", "\"\"", "[]", "{}", "../", "://",
        "\u{301}",
        "\u{FEFF}", "\u{1F426}", "\u{202E}", "---\n",
    ].map { (text: String) in Array(text.utf8) }

    /// With `mayGrow` some inputs are large, which finds what takes quadratic time.
    init(seeds: [[UInt8]], seed: UInt64, mayGrow: Bool) {
        (pool, seedCount, self.mayGrow, generator) = (seeds, seeds.count, mayGrow, SeededGenerator(seed: seed))
    }

    mutating func keep(_ input: [UInt8]) {
        guard input.count < 4096 else { return }
        if pool.count < 3 * seedCount { pool.append(input) } else { pool[seedCount + below(2 * seedCount)] = input }
    }

    mutating func next() -> [UInt8] {
        var bytes = pool[below(pool.count)]
        for _ in 0...below(3) { change(&bytes) }
        if mayGrow, below(200) == 0 {
            let range = span(of: bytes)
            bytes.insert(
                contentsOf: repeatElement(bytes[range], count: 50_000 / (range.count + 1)).joined(),
                at: range.lowerBound
            )
        }
        return bytes
    }

    private mutating func change(_ bytes: inout [UInt8]) {
        let range = span(of: bytes)
        func isOfWord(_ byte: UInt8) -> Bool { !" \n\",:{}[]=/".utf8.contains(byte) }
        switch below(9) {
        case 0: bytes.removeSubrange(range)
        case 1: bytes.insert(contentsOf: bytes[range], at: range.lowerBound)
        case 2: if !range.isEmpty { bytes[range.lowerBound] = UInt8(below(256)) }
        case 3: bytes.insert(contentsOf: Self.tokens[below(Self.tokens.count)], at: range.lowerBound)
        case 4:
            let other = pool[below(pool.count)]
            bytes.insert(contentsOf: other[span(of: other)], at: range.lowerBound)
        case 5:
            replace(
                in: &bytes,
                from: range.lowerBound,
                isOfWord,
                by: below(2) == 0 ? [] : Self.tokens[below(Self.tokens.count)]
            )
        case 6:
            let extremes: [UInt8] = [0x7F, 0x80, 0xFF]
            bytes.replaceSubrange(range.prefix(8), with: repeatElement(extremes[below(3)], count: min(8, range.count)))
        default:
            replace(
                in: &bytes,
                from: range.lowerBound,
                { (48...57).contains($0) },
                by: Self.numbers[below(Self.numbers.count)]
            )
        }
    }

    /// Replaces the next run of bytes that fit.
    private func replace(in bytes: inout [UInt8], from start: Int, _ fits: (UInt8) -> Bool, by new: [UInt8]) {
        let first = bytes[start...].firstIndex(where: fits) ?? bytes.count
        let end = bytes[first...].firstIndex { !fits($0) } ?? bytes.count
        bytes.replaceSubrange(first..<end, with: new)
    }

    private mutating func span(of bytes: [UInt8]) -> Range<Int> {
        let start = below(bytes.count + 1)
        return start..<min(bytes.count, start + 1 + below(below(2) == 0 ? 4 : 40))
    }

    private mutating func below(_ limit: Int) -> Int { Int(generator.next() % UInt64(limit)) }
}
