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

    @Test func `The functions of SCAR keep their places and limits`() async {
        let file = """
            functions:
              aws:
              - lambda:
                  name: split
                  init_script: split.sh
                  execution_mode: lambda-batch
                  timeout: 120
                  container: {image: example/ffmpeg, environment: {Variables: {RATE: fast}}}
                  input: [{storage_provider: s3, path: videos/in}]
                  output: [{storage_provider: s3, path: videos/frames}]
                batch: {vcpus: 2, memory: 2048, compute_resources: {max_v_cpus: 8}}
                iam: {role: arn}
              - lambda: {name: detect, execution_mode: batch, container: {image: example/yolo}}
                batch: {enable_gpu: true}
            """
        let run = await execute(["job", "convert", "-", "--service"], input: file)
        let expected = [
            "function: split", "runOn", "lambdaTimeLimit: 120s", "memory: 2GiB", "cpus: 2", "RATE: fast",
            "s3://videos/in", "s3.default", "/split.sh", "function: detect", "gpus: 1",
        ]
        for text in expected { #expect(run.output.contains(text), "\(text): \(run)") }
        #expect(!run.output.contains("differs ("))
    }

    @Test func `The file is not taken for a job`() async {
        #expect("\(await execute(["job", "convert", "-"], input: Self.file))".contains("godwit function apply"))
    }
}
