import Foundation
import JobFile
import JobModel
import Testing
import YAML

@testable import godwit

/// A project's folder means what it means to `docker compose`.
struct ComposeProjectTests {
    /// Each folder has the output of `docker compose config --no-path-resolution --no-normalize` of version 5.5.
    private static let samples = URL(filePath: #filePath).deletingLastPathComponent().path + "/Golden/compose"

    /// The members of the converted stack, without the order of what has none.
    static func members(of path: String, variables: [String: String] = [:]) async throws -> [StackFile.Member] {
        let run = await execute(["job", "convert", "--service", path], variables: variables)
        try #require(run.status == .success, "\(path): \(run.diagnostics)")
        let stack = try StackFile(YAMLDocument.read(Array(run.output.utf8)), folder: "/", now: .epoch)
        return try #require(stack).members.sorted { $0.name < $1.name }
    }

    static func expectEqual(_ own: [StackFile.Member], _ expected: [StackFile.Member], _ sample: String) {
        #expect(own.map(\.name) == expected.map(\.name), "\(sample)")
        for (own, expected) in zip(own, expected) {
            let (left, right) = (own.specification, expected.specification)
            let place: Comment = "\(own.name) of \(sample)"
            #expect(Set(own.after) == Set(expected.after), place)
            #expect(Set(own.afterStart) == Set(expected.afterStart), place)
            #expect(left.command + left.arguments == right.command + right.arguments, place)
            #expect(left.environment == right.environment && left.volumes == right.volumes, place)
            #expect(left.image == right.image && left.service == right.service, place)
            #expect(left.files.inputs == right.files.inputs, place)
        }
    }

    @Test(arguments: [
        ("override", "compose.yaml", [:]), ("tags", "docker-compose.yml", [:]), ("listed", "compose.yaml", [:]),
        ("extends", "compose.yaml", [:]), ("include", "compose.yaml", [:]),
        ("variables", "compose.yaml", ["COMPOSE_ENV_FILES": "first.env,second.env"]),
    ])
    func aFolderEqualsItsConfiguration(sample: String, file: String, variables: [String: String]) async throws {
        let own = try await Self.members(of: "\(Self.samples)/\(sample)/\(file)", variables: variables)
        Self.expectEqual(own, try await Self.members(of: "\(Self.samples)/\(sample)/config.yaml"), sample)
    }

    @Test func dependenciesKeepTheirConditions() async throws {
        let web = try await Self.members(of: "\(Self.samples)/override/compose.yaml").last
        #expect(web?.after == ["db", "cache"] && web?.afterStart == ["db"])
    }

    @Test func aBrokenOverrideFileIsNamed() async throws {
        let folder = try TemporaryFolder()
        _ = try folder.write("compose.override.yaml", "services:\n  a: [\n")
        let run = await execute(
            "job",
            "convert",
            "--service",
            try folder.write("compose.yaml", "services: {a: {image: b}}")
        )
        #expect(run.status != .success && run.diagnostics.contains("compose.override.yaml: line 3"))
    }

    @Test(arguments: [
        ("include: [compose.yaml, compose.yaml]", "compose.yaml is in a cycle"),
        ("include: [absent/compose.yaml]", "absent/compose.yaml: there is no such file"),
        ("include: ['oci://example.org/shop']", "only files on your machine"),
        ("services: {a: {extends: b}, b: {extends: a}}", "'b' is in a cycle"),
        ("services: {a: {extends: {file: compose.yaml, service: b}}}", "has no service 'b'"),
    ])
    func aBrokenReferenceIsRefused(file: String, cause: String) async throws {
        let folder = try TemporaryFolder()
        let run = await execute("job", "convert", "--service", try folder.write("compose.yaml", file))
        let message = run.diagnostics.split(whereSeparator: \.isWhitespace).joined(separator: " ")
        #expect(run.status != .success && message.contains(cause), "\(message)")
    }

    @Test(arguments: [("DB_NAME", false), ("DB_PASSWORD", true)])
    func onlyWhatMayBeSecretIsADifference(variable: String, differs: Bool) async throws {
        let folder = try TemporaryFolder()
        _ = try folder.write(".env", "MEDIA=./media\n\(variable)=shop\n")
        let file = """
            services:
              web:
                image: busybox
                env_file: .env
                volumes: ["${MEDIA}:/media"]
                healthcheck: {test: [CMD-SHELL, "echo ${\(variable)}"]}
                attach: false
                pids_limit: 100
                security_opt: ["no-new-privileges:true"]
            """
        let run = await execute("job", "convert", "--service", try folder.write("compose.yaml", file))
        #expect(run.output.matches(of: /differs \((\w+)\)/).map { String($0.1) } == (differs ? ["secrets"] : []))
        #expect(run.output.contains("processes: 100"))
    }
}
