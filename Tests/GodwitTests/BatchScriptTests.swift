import JobFile
import JobModel
import ControlMessages
import ForeignJobs
import Foundation
import Testing
import YAML

@testable import godwit

/// What a script takes from its submitter: options, environment, bytes and links.
struct BatchScriptTests {
    private static func job(_ text: String) throws -> JobSpecification {
        try JobSpecificationParser.parse(YAMLDocument.read(Array(text.utf8)), folder: "/", now: .epoch)
    }

    /// Converts a script that is submitted from `/work`.
    static func convert(
        _ bytes: some Sequence<UInt8>,
        _ change: (inout Submitter) -> Void = { _ in }
    ) throws -> (job: JobSpecification, remarks: String) {
        var submitter = Submitter()
        (submitter.folder, submitter.image, submitter.bytes) = ("/work", .named("alpine"), Array(bytes))
        change(&submitter)
        let text = try #require(ForeignJob.text(ofScript: submitter.bytes))
        let converted = try ForeignJob(text: text, by: submitter) { text throws(DocumentProblems) in
            try YAMLDocument.read(Array(text.utf8))
        }
        let foreign = try #require(converted)
        return (try job(foreign.text(named: foreign.name)), foreign.remarks.map(\.text).joined(separator: "\n"))
    }

    static func submit(
        _ words: [String],
        variables: [String: String] = [:],
        to agent: ScriptedAgent = ScriptedAgent()
    ) async throws -> (run: Run, sent: [JobSpecification]) {
        var reply = WireJobSubmitReply()
        reply.id = "abc"
        let run = await execute(
            ["job", "submit", "-", "--image", "a"] + words,
            agent: agent.answer(reply),
            input: "#!/bin/sh\n#SBATCH -J a -t 1 -c 1 --mem=1G\ntrue\n",
            variables: variables
        )
        let documents = agent.requests(WireJobSubmitRequest.self).map(\.document.content)
        return (run, try documents.map { try job(String(decoding: $0, as: UTF8.self)) })
    }

    @Test func theCommandLineWinsOverVariablesAndTheseOverDirectives() async throws {
        let variables = ["SBATCH_TIMELIMIT": "2", "SBATCH_JOB_NAME": "b"]
        let (_, sent) = try await Self.submit(["--sbatch", "-J c -c 2 --mem-per-cpu=1G"], variables: variables)
        let job = try #require(sent.first)
        #expect(job.name == "c" && job.scheduling.timeLimit == .seconds(120))
        #expect(job.requiredCPUs == 2 && job.resources.memory == .mebibytes(2048))
    }

    @Test func optionsOfTheOtherSystemAreRefused() async throws {
        let (run, sent) = try await Self.submit(["--qsub", "-N a"])
        #expect(sent.isEmpty && run.diagnostics.contains("this is a Slurm script; use --sbatch"))
    }

    @Test func theWholeEnvironmentGoesAlongExceptWhatDescribesTheMachine() async throws {
        let left = ["PATH", "SSH_AUTH_SOCK", "GODWIT_IDENTITY", "SLURM_NTASKS_PER_CORE", "DISPLAY", "CONDA_PREFIX"]
        let variables = Dictionary(uniqueKeysWithValues: (left + ["UNNAMED"]).map { ($0, "a\nb") })
        let environment = try #require(try await Self.submit([], variables: variables).sent.first).environment
        #expect(environment.contains(.init(name: "UNNAMED", value: "a\nb")))
        #expect(Set(environment.map(\.name)).isDisjoint(with: left))
    }

    @Test func amongTheNodesProgramsTheSearchPathGoesAlong() throws {
        let (job, _) = try Self.convert("#!/bin/sh\n".utf8) {
            ($0.image, $0.environmentNames) = (.rootFolder("/"), ["PATH"])
            $0.environment = { $0 == "PATH" ? "/work/venv/bin:/usr/bin" : nil }
        }
        #expect(job.environment.contains(.init(name: "PATH", value: "/work/venv/bin:/usr/bin")))
    }

    @Test func bytesThatAreNoTextAreEscaped() throws {
        let (job, _) = try Self.convert(Array("#!/bin/sh\necho \\ ".utf8) + [0xE9, 0x31, 0x0D, 0x0A])
        #expect(job.arguments[0] == "#!/bin/sh\necho \\0134 \\03511\\0015\n" && job.command[2].contains("printf %b"))
        let spaced = "#!/bin/sh\necho 'a\u{A0}b'\n"
        #expect(try Self.convert(spaced.utf8).job.arguments[0] == spaced)
    }

    @Test func linksAreFollowedAsFarAsTheUserMayMount() throws {
        let links = [
            "/work/results": ("../scratch/ada", "/lustre/ada"), "/work/unnamed": ("/data", "/data"),
            "/work/closed": ("/secret", "/secret"), "/work/system": ("/usr/lib", "/usr/lib"),
            "/work/loop": ("loop", "/work/loop"),
        ]
        let (job, remarks) = try Self.convert("#!/bin/sh\ncp closed/a loop/a results/b\n".utf8) {
            $0.files.link = { links[$0] }
            $0.files.names = { _ in links.keys.map { String($0.dropFirst("/work/".count)) } }
            $0.allowedFolders = [("/work", true), ("/lustre", true), ("/data", false)]
        }
        let mounts = job.mounts.map { "\($0.source) \($0.target) \($0.isReadOnly)" }
        #expect(mounts.sorted() == ["/data /data true", "/lustre/ada /scratch/ada false", "/work /work false"])
        #expect(remarks.contains("differs (paths): closed: it links to /secret"))
    }
}
