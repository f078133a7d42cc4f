import JobModel

/// Generates the wrapper script that is submitted: the user's directives, followed by code that runs the user's script.
///
/// The wrapper creates a `claim` file exclusively, so that the script runs only once if the job was submitted twice. It
/// also stores the exit status, which the batch system may forget before an agent asks.
enum MirrorScript {
    /// Why a script cannot be submitted.
    struct Problem: Error, CustomStringConvertible {
        let description: String
    }

    /// Slurm's default `max_script_size`.
    static let byteLimit = 4 << 20

    /// The wrapper for a script; `folder` is the path of its ``MirrorFolder``.
    ///
    /// Exit code 75 is `EX_TEMPFAIL`, and 143 is the shell's code for an end by SIGTERM.
    static func wrapping(_ script: [UInt8], name: String, folder: String) throws(Problem) -> String {
        // Bash, because other shells drop exported functions such as `module`.
        """
        #!/bin/bash
        #SBATCH --job-name=\(name) --open-mode=append
        \(try directives(of: script).joined(separator: "\n"))
        godwit_folder=\(folder.quotedForShell)
        cd "$godwit_folder/work" || exit 75
        godwit_id=${SLURM_JOB_ID:-${PBS_JOBID:-${LSB_JOBID:-${JOB_ID:-unknown}}}}
        godwit_cpus=$((${SLURM_CPUS_ON_NODE:-${NCPUS:-1}} * ${SLURM_JOB_NUM_NODES:-1}))
        if ! (set -C && echo "$godwit_id $godwit_cpus" >"$godwit_folder/claim") 2>/dev/null; then
            # A job that is requeued keeps its ID.
            read -r godwit_first _ <"$godwit_folder/claim"
            if [ "$godwit_first" != "$godwit_id" ]; then
                echo "godwit: batch job $godwit_id could not claim the script, and does nothing" >&2
                exit 75
            fi
        fi
        rm -f "$godwit_folder/exit"
        (
            trap - INT QUIT
            godwit_script=$godwit_folder/script
            . "$godwit_folder/environment" && exec "$godwit_script" "$@"
        ) <&0 >>"$godwit_folder/stdout" 2>>"$godwit_folder/stderr" &
        godwit_child=$!
        for godwit_signal in HUP INT QUIT TERM USR1 USR2 ALRM URG XCPU; do
            trap "godwit_again=1 godwit_$godwit_signal=1; kill -$godwit_signal $godwit_child 2>/dev/null" $godwit_signal
        done
        while godwit_again=; wait $godwit_child; godwit_code=$?; [ -n "$godwit_again" ]; do :; done
        # A script that answers the time limit's TERM with 0 has not completed.
        echo $((godwit_TERM && godwit_code == 0 ? 143 : godwit_code)) >"$godwit_folder/exit"
        exit $godwit_code

        """
    }

    /// Shell commands that set the script's variables and arguments, to keep them out of the batch system's records.
    static func environment(
        _ variables: [JobSpecification.EnvironmentVariable],
        arguments: [String]
    ) throws(Problem)
        -> String
    {
        var text = ""
        for variable in variables {
            let name = variable.name
            guard name.first?.isNumber == false,
                name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber) || $0 == "_" })
            else {
                throw Problem(
                    description: "a shell cannot set '\(name.prefix(80))'; use letters, digits and _ in `env`"
                )
            }
            text += "export \(name)=\(variable.value.quotedForShell)\n"
        }
        return text + (["set", "--"] + arguments.map(\.quotedForShell)).joined(separator: " ") + "\n"
    }

    /// The comments before the script's first command, which is as far as batch systems read.
    private static func directives(of script: [UInt8]) throws(Problem) -> [String] {
        guard script.starts(with: "#!".utf8) else {
            throw Problem(
                description: "its `batchScript` must begin with a line such as #!/bin/bash, and no byte order mark"
            )
        }
        let lines = script.split(separator: UInt8(ascii: "\n"))
        guard lines[0].last != UInt8(ascii: "\r") else {
            throw Problem(description: "its `batchScript` has Windows line ends; convert it with dos2unix")
        }
        let header = lines.dropFirst().prefix { line in
            line.first { !" \t".utf8.contains($0) }.map { $0 == UInt8(ascii: "#") } ?? true
        }.map { String(decoding: $0, as: UTF8.self) }
        for line in header where line.hasPrefix("#SBATCH") {
            let options = line.dropFirst().prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace)
            guard options.contains(where: { $0.hasPrefix("--ar") || $0.hasPrefix("-a") }) else { continue }
            throw Problem(
                description: "its `batchScript` has #SBATCH --array; write `array` in the job file, and read "
                    + "$GODWIT_TASK_INDEX in the script"
            )
        }
        return header
    }
}
