import JobFile
import JobModel
import ControlMessages
import Foundation
import Testing
import YAML

@testable import godwit

/// Files of other systems, from their text to what an agent is sent.
struct ForeignJobTests {
    /// A file, and what is said of it; a text behind `!` must not be said.
    struct Case: Sendable, CustomTestStringConvertible {
        let file: String
        let says: [String]
        var testDescription: String { says[0] }

        init(_ file: String, _ says: String...) { (self.file, self.says) = (file, says) }

        func check(_ said: String) {
            for text in says where text.hasPrefix("!") ? said.contains(text.dropFirst()) : !said.contains(text) {
                Issue.record("'\(text)' does not hold of:\n\(said)")
            }
        }
    }

    static func slurm(_ options: String, _ body: String = "true") -> String {
        "#!/bin/sh\n#SBATCH \(options)\n\(body)\n"
    }
    static func pbs(_ options: String, _ body: String = "cd $PBS_O_WORKDIR") -> String { "#PBS \(options)\n\(body)\n" }

    static func kubernetes(job: String = "", pod: String = "", _ container: String = "") -> String {
        """
        apiVersion: batch/v1
        kind: Job
        metadata: {name: sum}
        spec: {\(job) template: {spec: {\(pod) containers: [{name: c, image: alpine, \(container)}]}}}

        """
    }

    static func nomad(job: String = "type = \"batch\"", group: String = "", _ config: String = "") -> String {
        "job \"sum\" {\n\(job)\ngroup \"g\" {\n\(group)\n"
            + "task \"t\" {\ndriver = \"docker\"\nconfig {\n\(config)\n}\n}\n}\n}\n"
    }

    static func compose(_ service: String) -> String { "services:\n  sum: {image: alpine, \(service)}\n" }

    static let scripts: [Case] = [
        Case(slurm("-J My_Run -t 5:30 -c4 --mem-per-cpu=1G"), "name: my-run", "time: 6m", "memory: 4GiB", "!differs"),
        Case(slurm("--time 1-2 --gres=gpu:a100:2 --job-n=x#y"), "time: 1d2h", "name: x\n", "gpus: 2", "any model"),
        Case(slurm("-a 2,5-9:2%2"), "indices: \"2,5-9:2\"", "atOnce: 2", "SLURM_ARRAY_TASK_COUNT: \"4\""),
        Case(slurm("-t 10 --signal=B:USR1@60 --no-requeue"), "signal: USR1", "grace: 1m", "recovery: fail"),
        Case(slurm("-t 10 --signal=USR1"), "GODWIT_STEP_SIGNAL: \"10\"", "!differs"),
        Case(slurm("-t 1 --signal=USR1@90"), "line 2: differs (signal)"),
        Case(slurm("-N2 -d afterok:1 --new 1 -p gpu"), "(dependency)", "(unknown): --new 1", "note: -p gpu"),
        Case(slurm("-n 4", "srun sh -c 'echo $SLURM_STEPID'"), "!differs", "!nodes:", "cpus: 4"),
        Case(
            slurm("-N3 -n7 -c2 -G6 --mem-per-cpu=1G"),
            "count: 3",
            "ranks: 3",
            "cpus: 6",
            "gpus: 2",
            "6GiB",
            "3,2(x2)"
        ),
        Case(slurm("-n 8 --ntasks-per-node 4", "scontrol show hostnames"), "count: 2", "launch: mpi", "!differs"),
        Case(slurm("-N 2-4 --exclusive --network=host"), "count: 2", "exclusive: true", "hostNetwork: true"),
        Case(pbs("-l nodes=2:ppn=3,mem=4gb"), "count: 2", "ranks: 3", "memory: 2GiB", "PBS_NP: \"6\""),
        Case(pbs("-l select=1:ncpus=1+2:ncpus=4"), "count: 3", "differs (nodes)"),
        Case(
            slurm("-n 4", "srun -n1 ./a\nmodule load gcc\n#SBATCH -N 2"),
            "note: module load",
            "line 5: note",
            "!differs"
        ),
        Case(
            slurm("-c 1", "srun --pty a; squeue\n[[ a ]]"),
            "(scheduler): srun --pty",
            "(scheduler): squeue",
            "(shell)"
        ),
        Case(
            slurm("-c 1", "cp ~/a /scratch/b $SCRATCH /usr/c"),
            "(paths): ~/a",
            "/scratch/b:",
            "$SCRATCH:",
            "!/usr/c:"
        ),
        Case(
            slurm("-o /logs/%x.out", "echo $COLOUR $SLURM_CONF"),
            "source: /logs",
            "COLOUR: red",
            "(variables): $SLURM_CONF"
        ),
        Case(slurm("--export=A=1", "echo $COLOUR"), "A: \"1\"", "!COLOUR: red"),
        Case(slurm("--\u{1B}[2J", "echo \u{1B}[2J"), "differs (unknown)", "!\u{1B}"),
        Case(
            slurm("-t 1", "trap 'rm a' EXIT"),
            "time: 1m",
            "grace: 30s",
            "allProcesses: true",
            "atTimeLimit: true",
            "!requireCpus"
        ),
        Case(slurm("-c 2 -a 1-2 -o /tmp/%a-%j"), "requireCpus: true", "/tmp/$GODWIT_TASK_INDEX-$GODWIT_JOB_NUMBER"),
        Case(slurm("-J a", "echo $((COLOUR + 1))"), "COLOUR: red"),
        Case(slurm("-J b"), "only the environment variables that the script names are printed", "!COLOUR"),
        Case(slurm("-o /no/such/folder/a"), "/no/such/folder: the job fails unless"),
        Case(
            pbs("-l ncpus=2,walltime=60"),
            "grace: 10s",
            "allProcesses: true",
            "atTimeLimit: true",
            "requireCpus: true"
        ),
        Case(pbs("-N a -l nodes=1:ppn=4,pmem=1gb,walltime=1:30:00 -j oe"), "memory: 4GiB", "1h30m", "2>&1", "!differs"),
        Case(
            pbs("-l select=2:ncpus=8:mem=2gb -J 1-3 -W depend=afterok:1"),
            "count: 2",
            "cpus: 8",
            "\"1-3\"",
            "(dependency)"
        ),
        Case(pbs("-q short", "./a"), "(paths): in PBS the script starts in your home", "#!/bin/bash"),
    ]

    static let documents: [Case] = [
        Case(
            kubernetes("resources: {limits: {cpu: 500m, memory: 1Gi}}"),
            "cpuLimit: 0.5",
            "1GiB",
            "limit: 6",
            "!differs"
        ),
        Case(kubernetes(job: "activeDeadlineSeconds: 9,"), "atTimeLimit: true", "grace: 30s", "!allProcesses"),
        Case(kubernetes("resources: {requests: {cpu: 2}}"), "requireCpus: true", "cpus: 2"),
        Case(
            kubernetes(
                pod: "volumes: [{name: v, hostPath: {path: /srv/a, type: DirectoryOrCreate}}],",
                "volumeMounts: [{name: v, mountPath: /v}]"
            ),
            "/srv/a is not created",
            "!differs"
        ),
        Case(
            kubernetes(
                pod: "volumes: [{name: v, hostPath: {path: /srv/a, type: Directory}}],",
                "volumeMounts: [{name: v, mountPath: /v}]"
            ),
            "source: /srv/a",
            "!differs"
        ),
        Case(kubernetes("env: [{name: A, value: a}], args: [$(A), $$(A), $(B)]"), "[\"${A}\", \"$(A)\", \"$(B)\"]"),
        Case(
            kubernetes(job: "completions: 3, completionMode: Indexed,", "command: [a, $(JOB_COMPLETION_INDEX)]"),
            "export JOB_COMPLETION_INDEX=\"$GODWIT_TASK_INDEX\"",
            "exec 'a' \"$GODWIT_TASK_INDEX\"",
            "atOnce: 1"
        ),
        Case(kubernetes(job: "completions: 3, completionMode: Indexed,"), "differs (index)"),
        Case(
            kubernetes(
                pod: "volumes: [{name: v, nfs: {}}],",
                "volumeMounts: [{name: v, mountPath: /v}], colour: 1"
            ),
            "line 4: differs (volumes)",
            "(unknown): spec.template.spec.containers[0].colour"
        ),
        Case(
            "apiVersion: v1\nkind: Secret\n---\n" + kubernetes("envFrom: [{secretRef: {name: a}}]"),
            "(documents): Secret",
            "line 7: differs (secrets)"
        ),
        Case(
            """
            apiVersion: batch/v1
            kind: CronJob
            metadata: {name: sum}
            spec: {schedule: "@daily", jobTemplate: {spec: {template: {spec: {containers: [{image: alpine}]}}}}}
            """,
            "overlap: allow",
            "when: \"@daily\"",
            "!differs"
        ),
        Case(
            nomad(
                group: "count = 2 // two",
                "entrypoint = [\"a\"]\nargs = [\"${NOMAD_ALLOC_INDEX}\", <<-E\n  b\n  E\n]"
            ),
            "exec 'a' \"$GODWIT_TASK_INDEX\" 'b\n",
            "array: 2",
            "!differs"
        ),
        Case(
            nomad(job: "", group: "network {\nport \"a\" {}\n}", "args = [\"${node.class}\"]"),
            "(service)",
            "(ports)",
            "(variables)"
        ),
        Case(
            #"{"Job": {"ID": "sum", "Type": "batch", "TaskGroups": [{"Tasks": [{"Driver": "docker", "#
                + #""Resources": {"MemoryMB": 64}, "Templates": null}], "#
                + #""RestartPolicy": {"Attempts": 0, "Delay": 2000000000}}]}}"#,
            "memory: 64MiB",
            "limit: 1",
            "backoff: 2s",
            "!differs"
        ),
        Case(
            #"{"id": "/a/b", "cmd": "serve $PORT0", "uris": ["u"], "mem": 64}"#,
            "name: a-b",
            "(service)",
            "(files)",
            "$PORT0:"
        ),
        Case(
            #"{"name": "n", "command": "a", "schedule": "R//PT1H", "epsilon": "PT5M", "#
                + #""container": {"image": "alpine"}}"#,
            "missedAfter: PT5M",
            "limit: 2",
            "!differs"
        ),
        Case(
            compose("command: a 'b c' $$D $COLOUR, environment: ['E=${F:-g}', COLOUR]"),
            "[a, \"b c\", \"$D\", \"${COLOUR}\"]",
            "E: g"
        ),
        Case(
            compose("volumes: ['/a:/b:ro', 'c:/d'], restart: always") + "  db: {}\n",
            "readOnly: true",
            "(volumes)",
            "(service)",
            "(containers)"
        ),
        Case(
            compose(
                "hostname: db, shm_size: 1g, stop_signal: INT, stop_grace_period: 1m30s, cap_add: [IPC_LOCK], "
                    + "cap_drop: [ALL], ulimits: {memlock: -1, nofile: {soft: 1, hard: 2}}"
            ),
            "hostname: db",
            "sharedMemory: 1GiB",
            "signal: INT",
            "grace: 1m30s",
            "add: [IPC_LOCK]",
            "drop: [ALL]",
            "nofile: \"1:2\"",
            "!differs"
        ),
        Case(compose("env_file: /none, cap_add: [ALL], ulimits: {as: 1}"), "(files)", "(privileges)", "(limits)"),
        Case(
            kubernetes(
                pod:
                    "terminationGracePeriodSeconds: 5, "
                    + "volumes: [{name: s, emptyDir: {medium: Memory, sizeLimit: 2Gi}}],",
                "volumeMounts: [{name: s, mountPath: /dev/shm}], securityContext: {capabilities: {drop: [ALL]}}"
            ),
            "sharedMemory: 2GiB",
            "grace: 5s",
            "drop: [ALL]",
            "!differs"
        ),
        Case(
            nomad("shm_size = 2097152\ncap_add = [\"net_raw\"]\nulimit {\nnofile = \"1:2\"\n}"),
            "sharedMemory: 2MiB",
            "add: [NET_RAW]",
            "nofile: \"1:2\"",
            "!differs"
        ),
        Case(
            #"{"id": "a", "cmd": "a", "taskKillGracePeriodSeconds": 9999, "container": {"docker": {"parameters": "#
                + #"[{"key": "ulimit", "value": "core=0"}, {"key": "dns", "value": "a"}]}}}"#,
            "core: \"0\"",
            "grace: 1h",
            "(signal)",
            "(unknown): container.docker.parameters[1]"
        ),
    ]

    private static func convert(_ file: String, _ more: [String] = []) async -> Run {
        await execute(
            ["job", "convert", "-", "--image", "alpine"] + more,
            input: file,
            variables: ["COLOUR": "red", "HOME": "/home/ada"]
        )
    }

    private static func job(_ text: String) throws -> JobSpecification {
        try JobSpecificationParser.parse(YAMLDocument.read(Array(text.utf8)), folder: "/", now: .epoch)
    }

    @Test(arguments: scripts + documents) func becomesAJobHoweverItWasSaved(one: Case) async throws {
        for file in [one.file, "\u{FEFF}" + one.file.replacing("\n", with: "\r\n")] {
            let run = await Self.convert(file)
            one.check(run.output + run.diagnostics)
            _ = try Self.job(run.output)
        }
    }

    static let wrong: [Case] = [
        Case(slurm("-t 5m"), "<stdin>:2:1: -t 5m: expected minutes"),
        Case(slurm("-J 'a"), ":2:1: #SBATCH: the quotes are not closed"),
        Case(slurm("--mem=lots -c 0 -a 3-1"), "a size such as", "above 0", "ascending range", "3 problems"),
        Case(slurm("-c 2000000000 -n 2000000000 --mem-per-cpu=9999999T"), ":2:1: resources.cpus"),
        Case("#SBATCH -c 1\n", "add #!/bin/bash"),
        Case(slurm("-c 1", String(repeating: "true\n", count: 25_000)), "larger than 120 KiB"),
        Case(pbs("-l walltime=long"), ":1:1: walltime=long: expected HOURS"),
        Case(kubernetes("command: a"), "containers[0].command: expected a list, found 'a'"),
        Case(kubernetes("args: [\"a\\0\"]"), "args[0]: expected a text"),
        Case("apiVersion: apps/v1\nkind: Deployment\n", ":2:7: kind: only a Kubernetes Job"),
        Case(nomad("image = var.image"), ":8:9: 'var.image' is an expression"),
        Case("job \"a\" {\n", "the { in line 1 is not closed"),
        Case("job \"a\" {\nb = " + String(repeating: "[", count: 99), "nested too deep"),
        Case(compose("user: '${WHO:?}'"), "WHO is not set"),
        Case("name: a\nimage: alpine\n#SBATCH -c 1\n", "is not in a known format"),
        Case("{\"id\": [", "has 1 problem"),
    ]

    @Test(arguments: wrong) func whatIsWrongHasItsPlace(one: Case) async {
        let run = await Self.convert(one.file)
        one.check(run.diagnostics)
        #expect(run.status == .failure && run.output.isEmpty)
    }

    @Test func whatUsersWriteStaysText() async throws {
        let folder = try TemporaryFolder()
        let name = "a'\u{301} $(touch b) `touch b`;"
        let body = "printf '%s|' \"$SLURM_JOB_NAME\" $SLURM_ARRAY_TASK_ID \"$@\"\nmodule load a\nexit 3"
        let arguments = ["$(touch b)", "", "c\u{A0}\u{1B}\n", " d\n\n"]
        let run = await Self.convert(Self.slurm("-J \"\(name)\" -a 7 -o %x-%3a", body), ["--"] + arguments)
        let job = try Self.job(run.output)
        let process = Process()
        process.executableURL = URL(filePath: job.command[0])
        process.arguments = Array(job.command.dropFirst()) + job.arguments
        process.currentDirectoryURL = URL(filePath: folder.path)
        var variables = ["PATH": "/usr/bin:/bin", "GODWIT_TASK_INDEX": "7", "TMPDIR": folder.path]
        for variable in job.environment where variable.name != "TMPDIR" { variables[variable.name] = variable.value }
        process.environment = variables
        try process.run()
        process.waitUntilExit()
        defer { try? FileManager.default.removeItem(atPath: folder.path) }
        let expected = ([name, "7"] + arguments).map { $0 + "|" }.joined()
        #expect(try folder.read(name + "-007") == expected && process.terminationStatus == 3)
    }

    // MARK: Submissions

    private static func submit(
        _ file: String,
        _ more: String,
        to agent: ScriptedAgent
    ) async throws -> (Run, [JobSpecification]) {
        var reply = WireJobSubmitReply()
        reply.id = "abc"
        let run = await execute(
            ["job", "submit", "-"] + more.split(separator: " ").map(String.init),
            agent: agent.answer(reply),
            input: file
        )
        return (
            run,
            try agent.requests(WireJobSubmitRequest.self).map {
                try job(String(decoding: $0.document.content, as: UTF8.self))
            }
        )
    }

    @Test(
        arguments: [
            ("", 1, "as in --image python:3.12"), ("--image a", 4, "add --accept start,limits"),
            ("--image a --accept limits", 4, "add --accept limits,start"), ("--image a --accept node", 2, "use nodes"),
            ("--image a --accept start,limits", 0, "<stdin>:2: differs (start): -H"),
        ] as [(String, Int32, String)]
    )
    func nothingStartsUntilAllDifferencesAreAccepted(words: String, status: Int32, said: String) async throws {
        let (run, sent) = try await Self.submit(Self.slurm("-H --propagate"), words, to: ScriptedAgent())
        Case("", said).check(run.diagnostics)
        #expect(run.status.rawValue == status && sent.count == (status == 0 ? 1 : 0))
    }

    @Test func `A converted job takes the next free name, and runs as the mapped Unix user`() async throws {
        var (list, running) = (WireJobListReply(), WireJobSummary())
        running.name = "train"
        list.jobs = [running]
        var taken = CommandFailure(.failure, "The name is taken.")
        taken.reason = Reason(.nameTaken)
        // The defaults, the list, and two submissions that are refused.
        let agent = ScriptedAgent().answer(list).fail(nil, nil, taken, CommandFailure(.forbidden, "runs as 7:7"))
        let (run, sent) = try await Self.submit(Self.slurm("-J train"), "--image a", to: agent)
        let told = sent.map { "\($0.name) \($0.user != nil)" }
        #expect(run.status == .success && told == ["train-2 true", "train-3 true", "train-3 false"])
    }

    @Test(arguments: ["--image a", "-- a"]) func ownFilesTakeNothingBeside(words: String) async throws {
        let (run, sent) = try await Self.submit("{name: a, image: alpine}", words, to: ScriptedAgent())
        #expect(run.status == .usage && sent.isEmpty)
    }
}
