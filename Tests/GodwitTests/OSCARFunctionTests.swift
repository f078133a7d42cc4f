import Testing

@testable import godwit

/// OSCAR's function definition files become functions; a conversion that Godwit's parser refuses fails the command.
struct OSCARFunctionTests {
    private static let file = """
        functions:
          oscar:
          - cluster:
              name: plants
              image: example/plants
              script: plants.sh
              cpu: '0.2'
              total_cpu: 600m
              environment: {Variables: {MODE: fast}, secrets: {KEY: hunter2}}
              input: [{storage_provider: minio, path: /scans/in}]
              output: [{storage_provider: s3.archive, path: scans/out, suffix: [json]}]
          - cluster: {name: cowsay, image: example/cowsay, script: say.sh, expose: {api_port: 80}}
        storage_providers: {s3: {archive: {access_key: a, secret_key: hunter2}}}
        """

    @Test func `Each service becomes a function, and no password is copied`() async {
        let run = await execute(["job", "convert", "-", "--service"], input: Self.file)
        let expected = [
            "function: plants", "s3://scans/in", "minio.default", "existing: skip", "s3.archive",
            "/godwit/output/**/*json",
            "results: flat", "atOnce: 3", "MODE: fast", "plants.KEY", "/plants.sh", "function: cowsay",
            "differs (service)",
        ]
        for text in expected { #expect(run.output.contains(text), "\(text): \(run)") }
        #expect(!run.output.contains("hunter2") && !run.output.contains("differs (unknown)"))
    }

    @Test func `The file is not taken for a job`() async {
        #expect("\(await execute(["job", "convert", "-"], input: Self.file))".contains("godwit function apply"))
    }
}
