import Glibc
import LinuxSystem

/// `godwit run`, and the commands that take several jobs or files, as a user types them.
struct DayCommands: Scenario {
    static let name = "DayCommands"
    static let promise =
        "`run` ends with its container's exit code and cancels it when interrupted; several files, names and labels "
        + "are submitted, listed, read, cancelled and waited for, and what fails is named; programs run in a job "
        + "and files go both ways; an end is mailed, and posted again after a failure"

    /// Stops at the first step that goes wrong, and says which.
    private static let script = #"""
        ends() {
            wanted=$1 words=$2 status=0
            shift 2
            "$godwit" "$@" >said 2>&1 </dev/null || status=$?
            [ $status = $wanted ] && grep -qF -- "$words" said && return
            echo "godwit $*: status $status, not $wanted with '$words': $(cat said)" >&2
            exit 1
        }
        job() { echo "{name: $1, image: {rootfsArchive: $PWD/root.tar}, resources: {cpus: 0.1}, labels: {set: $2}, command: [sh, -c, '$3']}"; }
        hooks=$(cat url)
        mkdir -p root/bin jobs
        for name in sh sleep tar; do
            cp /bin/$name root/bin/
            cp --parents $(ldd /bin/$name | grep -o '/[^ ]*') root/
        done
        tar -cf root.tar -C root .

        ends 3 "hello /in/jobs" run --rm -e A=hello -v .:/in:ro -w /in/jobs -m 64m ./root sh -c 'echo $A $PWD; exit 3'
        ends 0 "entered" run --entrypoint sh --time-limit 10min ./root -c 'echo entered'
        ends 1 "give a number" run --gpus all ./root sh
        ends 2 "name" run --name Wrong ./root sh
        "$godwit" run --name stopped ./root sh -c 'echo up; exec sleep 600' >attached 2>&1 &
        until grep -qs '^up' attached; do kill -0 $!; sleep 0.1; done
        # What runs in the background ignores Ctrl-C; SIGTERM does the same.
        kill $!
        wait $! || [ $? = 143 ]
        ends 1 "job stopped was cancelled" job wait stopped

        job one short 'echo first' >jobs/1.yaml
        job two short 'echo second; exit 1' >jobs/2.yaml
        job three long 'exec sleep 600' >jobs/3.yaml
        echo 'name: [' >broken.yaml
        ends 1 "submitted: one, two, three; not tried: jobs/1.yaml" job submit jobs broken.yaml jobs/1.yaml
        ends 0 "two | second" job logs --follow --since 1h one two
        ends 0 "one completed" job wait one
        ends 1 "job two failed" job wait one two
        ends 3 "nobody" job wait three nobody
        ends 5 "inside three" job exec three sh -c 'read name </etc/hostname; echo inside $name >&2; exit 5'
        [ "$(echo up | "$godwit" job exec -i three -- sh -c 'read a; echo $a$a')" = upup ]
        ends 0 "a terminal" job exec -it three sh -c '[ -t 0 ] && echo a terminal'
        yes | "$godwit" job exec -it three sleep 0.3 >/dev/null
        ends 255 "absent" job exec three absent
        ends 1 "is not running" job exec one sh
        mkdir -p out/deep back && head -c 3000000 /dev/urandom >'out/deep/a b'
        "$godwit" job cp out three:/bin && "$godwit" job cp three:/bin/out/deep back
        cmp 'out/deep/a b' 'back/deep/a b'
        ends 1 "absent was not copied" job cp three:/absent back
        "$godwit" job exec three sh -c 'echo $$; exec sleep 600' >inner &
        until [ -s inner ]; do kill -0 $!; sleep 0.1; done
        ends 0 "heckpoint 1" job checkpoint three
        kill -9 $!
        while "$godwit" job exec three sh -c "kill -0 $(cat inner)" 2>/dev/null; do sleep 0.1; done
        ends 0 "heckpoint 1" job restore three
        ends 7 "keep running" job wait three --timeout 2s
        ends 0 "one" job list --all --label set=short --sort name --reverse -o name
        [ "$(echo $(cat said))" = "two one" ] || { echo "the list is $(cat said)" >&2; exit 1; }
        ends 2 "add --yes" job cancel --all
        ends 0 "three is cancelled" job cancel --label set=long --yes
        ends 3 "nobody" job cancel three nobody

        told() { job told short 'exit 4' | sed "s|}\$|, notify: {$1}}|" >told.yaml; }
        told "url: '$hooks-of-others'"
        ends 6 "notify.urls" job submit told.yaml
        told "url: '$hooks/T0K3N', mail: ada@example.org"
        ends 0 "told" job submit told.yaml
        until "$godwit" job explain --all told | grep -q 'webhook for its end was sent'; do sleep 0.3; done
        ends 0 "status 503" job explain --all told
        [ "$(grep -c '^/hooks/T0K3N .*"exitCode":4' calls) $(sort -u keys | wc -l)" = "2 1" ] || { cat calls keys >&2; exit 1; }
        [ "$(grep -c '^Subject: Job told has failed' mails)" = 1 ] || { cat mails >&2; exit 1; }
        if grep -r T0K3N ../n1/agent.log >&2; then exit 1; fi
        """#

    func run(_ run: ScenarioRun) async throws {
        let folder = run.folder + "/work"
        try run.makeUserFolder(folder)
        try FileSystem.writeAtomically("#!/bin/sh\ncat >>\(folder)/mails\n", to: folder + "/sendmail", mode: 0o755)
        let server = try ProcessRunner.spawn(
            ProgramCommand("python3", ["integration/fixtures/workloads/hooks.py", folder])
        )
        defer { kill(server, SIGKILL) }
        let hooks = try await run.eventually("the server for calls") { try FileSystem.readLine(folder + "/url") }
        let settings = [
            "notify.urls=\(hooks)", "notify.mailDomains=example.org", "programs.sendmail=\(folder)/sendmail",
        ]
        let cluster = try await AgentCluster(run, count: 1, partitionTimeout: .seconds(120), settings: settings)
        do { try await tell(cluster, in: folder) } catch {
            cluster.showLogs()
            throw error
        }
    }

    private func tell(_ cluster: AgentCluster, in folder: String) async throws {
        let (run, agent) = (cluster.run, cluster.agents[0])
        try await cluster.start()
        try await cluster.expectVoters(1, within: .seconds(60))
        let programs = run.programs.hasPrefix("/") ? run.programs : "/proc/$PPID/cwd/" + run.programs
        // The words are --identity FILE --agent ADDRESS.
        let start = "godwit=\"\(programs)/godwit\"; export GODWIT_IDENTITY=\"$2\" GODWIT_AGENT=\"$4\"\n"
        let words = try ["-ec", start + Self.script, "godwit"] + cluster.words(asking: agent)
        let command = ProgramCommand("/bin/sh", words, workingDirectory: folder)
        try await run.script(command, within: .seconds(90))
    }
}
