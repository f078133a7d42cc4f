import ClusterModel

/// The shell commands with which `salloc` holds a job, and with which `srun` starts a step in a job from outside.
///
/// They run through `job exec`, which lacks the variables that the launcher has set. So the launcher records those.
package enum AllocationScripts {
    private static let recordPath = #""/dev/shm/.godwit-job-$GODWIT_JOB_NUMBER""#
    /// Loads the record, after waiting for a launcher that has only just started.
    private static let prelude = """
        godwit_tries=0
        until [ -s \(recordPath) ] && [ -O \(recordPath) ]; do
          [ $((godwit_tries += 1)) -le 75 ] || { echo "this job takes no steps; use 'godwit job exec'" >&2; exit 1; }
          sleep 0.2
        done
        . \(recordPath)
        unset GODWIT_JOB_KEY

        """

    /// The script of an allocation, which ends when it is released, or after a minute without a heartbeat.
    package static let holderScript = """
        #!/bin/sh
        cd "${0%/*}"
        idle=0
        until [ -s released ]; do
          if [ -s held ]; then : >held; idle=0; fi
          [ $((idle += 1)) -le 60 ] || { echo 'salloc has been disconnected for a minute' >&2; exit 1; }
          sleep 1
        done
        read -r status <released
        exit "$status"

        """

    /// Keeps an allocation until this command is killed, which the agent does when its client disconnects.
    package static let heartbeatCommand = command(#"while echo >"$godwit_files/held"; do sleep 5; done"#)

    /// Prints the variables that describe the allocation, one assignment on each line.
    package static let printVariablesCommand = command(
        """
        for name in JOB_ID JOBID JOB_NAME JOB_PARTITION JOB_ACCOUNT JOB_NODELIST NODELIST JOB_NUM_NODES NNODES NTASKS \
        NPROCS TASKS_PER_NODE NTASKS_PER_NODE JOB_CPUS_PER_NODE CPUS_PER_TASK MEM_PER_NODE MEM_PER_CPU GPUS \
        SUBMIT_DIR SUBMIT_HOST; do
          eval "value=\\$SLURM_$name"
          [ -z "$value" ] || printf '%s\\n' "SLURM_$name=$value"
        done
        """
    )

    /// Ends an allocation with an exit code.
    package static func releaseCommand(status: Int32) -> [String] {
        command("echo \(status) >\"$godwit_files/released\"")
    }

    /// Stores its input in a private file and prints the path, since secrets must not be passed as arguments.
    package static let uploadCommand = command(
        #"file=$(mktemp /dev/shm/.godwit-XXXXXX) && cat >"$file" && echo "$file""#
    )

    /// Runs an uploaded ``step(environment:folder:umask:)``; the path and the step's command follow.
    package static let runStepCommand = command(
        #"[ -z "$godwit_on_node" ] || [ ! -x /bin/bash ] || exec /bin/bash -p "$@"; exec /bin/sh "$@""#
    )

    /// A script that runs its arguments with the caller's environment, folder and umask.
    package static func step(environment: [String: String], folder: String, umask: Int) -> String {
        var lines = [#"rm -f "$0""#]
        for (name, value) in environment.sorted(by: <)
        where InheritedVariables.includes(name, of: { environment[$0] }, isOnNode: true) {
            let isPortable = InheritedVariables.includes(name, of: { environment[$0] }, isOnNode: false)
            var line = "export \(name)=\(value.quotedForShell)"
            if let function = InheritedVariables.function(named: name) {
                line =
                    #"[ -z "$BASH_VERSION" ] || eval "# + "\(function) \(value)\nexport -f \(function)".quotedForShell
            }
            lines.append((isPortable ? "" : #"[ -z "$godwit_on_node" ] || "#) + line)
        }
        lines += [ThreadCounts.command, #"export PATH="$godwit_files:$PATH""#, "umask 0" + String(umask, radix: 8)]
        let missing = "srun: error: the job does not see \(folder); call srun in a folder that it mounts".quotedForShell
        lines += ["command cd \(folder.quotedForShell) 2>/dev/null || { echo \(missing) >&2; exit 1; }", #"exec "$@""#]
        return lines.joined(separator: "\n") + "\n"
    }

    /// The launcher's line that writes the record.
    static func writeRecordCommand(_ script: BatchScript) -> String {
        let values = (script.launchVariables.sorted() + ["godwit_files"]).map { "\($0)='$\($0)'" }
        let text = "export \(values.joined(separator: " ")) godwit_on_node=\(script.draft.runsOnNodeFiles ? "1" : "")"
        return "[ ! -x /.godwit-init ] || (set -C; umask 077; echo \"\(text)\" >\(recordPath)) 2>/dev/null || :"
    }

    private static func command(_ text: String) -> [String] { ["/bin/sh", "-c", prelude + text, "srun"] }
}
