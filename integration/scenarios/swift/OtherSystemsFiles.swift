import ControlAPI
import LinuxSystem
import TLS

/// A script of Slurm and a job of Kubernetes run as they are.
struct OtherSystemsFiles: Scenario {
    static let name = "OtherSystemsFiles"
    static let promise =
        "a Slurm array and a Kubernetes job find their variables and output files; a second submission gets the next "
        + "name; what differs is refused until it is accepted or mended; at its time limit all processes of a script "
        + "are told, and it fails; a program converts and uploads through ControlAPI"

    /// Its tasks stay until the file `go` is there.
    private static let script = """
        #!/bin/sh
        #SBATCH -J train --array=3-4 --output=%x-%a-%A.out
        module load gcc
        srun echo "$SLURM_JOB_NAME $SLURM_ARRAY_TASK_ID $SLURM_SUBMIT_DIR $1"
        while [ ! -e go ]; do sleep 0.1; done

        """

    /// The shell ends well at once, while its child still has work to do behind a link.
    private static let limited = """
        #!/bin/sh
        #PBS -l walltime=3 -j oe -o limited.out -d .
        trap 'exit 0' TERM
        sh -c 'trap "sleep 1; echo saved >results/saved; exit" TERM; sleep 600 & wait' &
        wait

        """

    private static let manifest = """
        apiVersion: batch/v1
        kind: Job
        metadata: {name: sum}
        spec:
          completions: 2
          completionMode: Indexed
          backoffLimit: 0
          template:
            spec:
              containers:
                - image: alpine
                  command: [sh, -c, 'echo "part $JOB_COMPLETION_INDEX"; read B </keys/A; echo "$A $B" >/data/found; :']
                  envFrom: [{secretRef: {name: keys}}]
                  volumeMounts: [{name: keys, mountPath: /keys}, {name: data, mountPath: /data}]
              volumes:
                - {name: keys, secret: {secretName: keys}}
                - {name: data, persistentVolumeClaim: {claimName: results}}

        """

    /// Makes `root` of this machine's shell and the few programs that the files need.
    private static let makesRoot = """
        mkdir -p root/bin root/tmp && chmod 1777 root/tmp
        for name in sh mktemp chmod sleep echo; do
            cp /bin/$name root/bin/
            cp --parents $(ldd /bin/$name | grep -o '/[^ ]*') root/
        done
        """

    func run(_ run: ScenarioRun) async throws {
        let cluster = try await AgentCluster(run, count: 1, partitionTimeout: .seconds(120))
        do { try await tell(cluster, in: run.folder + "/work") } catch {
            cluster.showLogs()
            throw error
        }
    }

    private func tell(_ cluster: AgentCluster, in folder: String) async throws {
        let (run, agent) = (cluster.run, cluster.agents[0])
        try run.makeUserFolder(folder)
        try FileSystem.replace(folder + "/train.sbatch", with: Self.script)
        try FileSystem.replace(folder + "/sum.yaml", with: Self.manifest)
        @discardableResult
        func shell(_ text: String, _ words: [String] = []) async throws -> String {
            let command = ProgramCommand("/bin/sh", ["-ec", text] + words, workingDirectory: folder)
            let result = try await ProcessRunner.run(command, timeout: .seconds(40))
            try expectInTime(!result.hasTimedOut, "`\(text)` did not end within 40 s: \(result.errorMessage)")
            try expect(result.isSuccess, "`\(text)` failed: \(result.errorMessage)")
            return result.outputText
        }
        try await shell(Self.makesRoot)
        try await cluster.start()
        try await cluster.expectVoters(1, within: .seconds(60))
        let image = "--image \(folder)/root"

        let sum = "job submit \(folder)/sum.yaml \(image)"
        try await cluster.refused(sum, asking: agent, because: "secret set keys.KEY", "--volume results=/FOLDER")
        try await cluster.refused(sum, asking: agent, because: "sum.yaml:13: differs (secrets)", "--accept secrets")
        try agent.credentials("viewer", .read).identity.save(to: folder + "/viewer.pem")
        let plan = "job plan \(folder)/sum.yaml \(image) --accept secrets,volumes"
        let planned = try await cluster.godwit(plan, asking: agent, identity: folder + "/viewer.pem")
        try expect(planned.status == 0, "a user who may only read could not plan it: \(planned.text)")
        try await cluster.refused("job show sum", asking: agent, because: "no job")
        try await cluster.done(sum + " --accept secrets,volumes --wait", asking: agent)
        let logs = try await cluster.done("job logs sum[1]", asking: agent)
        try expect(logs.contains("part 1"), "the second task said: \(logs)")
        try FileSystem.replace(folder + "/word", with: "hush")
        try await cluster.done("secret set keys.A --file \(folder)/word", asking: agent)
        try await cluster.done(sum + " --volume results=\(folder) --wait", asking: agent)
        let found = try await shell("cat found")
        try expect(found.hasPrefix("hush hush"), "with the remedies the job has written '\(found)'")

        // A script works in the folder of its submission, so `godwit` has to stand there.
        let program = run.programs.hasPrefix("/") ? run.programs : "/proc/$PPID/cwd/" + run.programs
        let words = try ["godwit"] + cluster.words(asking: agent)
        for (name, argument) in [("train", "first"), ("train-2", "second")] {
            try await shell("\"\(program)/godwit\" job submit train.sbatch \(image) \"$@\" -- \(argument)", words)
            try await cluster.done("job show \(name)", asking: agent)
        }
        try FileSystem.replace(folder + "/go", with: "")
        try FileSystem.replace(folder + "/limited.pbs", with: Self.limited)
        try await shell("mkdir -m 777 ../scratch; ln -s ../scratch results")
        let submit = "\"\(program)/godwit\" job submit limited.pbs \(image) \"$@\""
        let large = try await shell("! \(submit) --qsub '-l ncpus=4000' 2>&1", words)
        try expect(large.contains("4000") && large.contains("can never run"), "too many CPUs gave: \(large)")
        let end = try await shell("! \(submit) --wait 2>&1; cat ../scratch/saved", words)
        try expect(["out of time", "/limited.out.", "saved"].allSatisfy(end.contains), "at its time limit: \(end)")
        for name in ["train", "train-2"] { try await cluster.done("job watch \(name)", asking: agent) }
        let place = try await shell("pwd -P")
        for index in [3, 4] {
            let lines = try await shell("cat train-\(index)-*.out").split(separator: "\n").map(String.init).sorted()
            let expected = ["first", "second"].map { "train \(index) \(place) \($0)" }
            try expect(lines == expected, "the files of task \(index) hold \(lines)")
        }
        try await submitAsProgram(to: cluster, in: folder)
    }

    private func submitAsProgram(to cluster: AgentCluster, in folder: String) async throws {
        let words = try cluster.words(asking: cluster.agents[0])
        let client = try await GodwitClient.connect(identityFile: words[1], agents: [words[3]], timeout: .seconds(30))
        func output(of job: SubmittedJob) async throws -> String {
            for try await _ in client.watch(job.id, every: .milliseconds(100)) {}
            return try await client.logs(job.id).reduce("") { $0 + $1.text }
        }

        try FileSystem.replace(
            folder + "/program.sbatch",
            with: "#!/bin/sh\n#SBATCH -H -o program.out\necho \"$1\"\n"
        )
        let script = try JobDocument(file: folder + "/program.sbatch")
        let options = JobConversionOptions(image: folder + "/root", arguments: ["converted"], accepted: ["start"])
        var submitter = JobSubmitter.current
        submitter.folder = folder
        let converted = try await client.submit(script, from: submitter, converting: options)
        let notes = converted.forecast.notes
        try expect(notes.contains { $0.difference == "start" }, "the conversion has noted \(notes)")
        _ = try await output(of: converted)
        let written = try FileSystem.readText(folder + "/program.out")
        try expect(written.contains("converted"), "the program's script has written '\(written)'")

        try FileSystem.createFolder(folder + "/input")
        try FileSystem.replace(folder + "/input/word", with: "uploaded\n", mode: 0o644)
        let text = """
            name: reader
            image: {rootfs: ./root}
            command: [/bin/sh, -c, 'read A </in/word; echo "$A"']
            files: [{from: ./input, to: /in}]
            """
        let printed = try await output(of: client.submit(JobDocument(text, folder: folder), from: .current))
        try expect(printed.contains("uploaded"), "the job with a local folder has printed '\(printed)'")
        await client.close()
    }
}
