/// Provides `srun` and `scontrol show hostnames` to a batch script.
///
/// godwit-init implements `srun`.
struct JobSteps {
    let script: BatchScript

    /// The options of `srun`, as in godwit-init's step_options.c: a letter, the long name, and `=` if it takes a value.
    static let options = """
        n:ntasks= N:nodes= ntasks-per-node= tasks-per-node= c:cpus-per-task= r:relative= w:nodelist= x:exclude= \
        o:output= e:error= i:input= D:chdir= mpi= export= open-mode= l:label u:unbuffered overlap O:overcommit \
        s:oversubscribe K:kill-on-bad-exit exclusive exact v:verbose Q:quiet J:job-name= G:gpus= gres= gpus-per-task= \
        gpus-per-node= mem= mem-per-cpu= cpu-bind= cpu_bind= gpu-bind= mem-bind= hint= m:distribution= \
        threads-per-core= ntasks-per-core= ntasks-per-socket= p:partition= A:account= jobid= t:time= W:wait= multi-prog
        """.fields

    /// The variables that only the tasks of a step have.
    static let variables = """
        SLURM_STEP_ID SLURM_STEPID SLURM_STEP_NUM_TASKS SLURM_STEP_NUM_NODES SLURM_STEP_TASKS_PER_NODE \
        SLURM_STEP_NODELIST SLURM_LAUNCH_NODE_IPADDR SLURM_SRUN_COMM_HOST
        """.fields

    /// A shell script that implements `scontrol show hostnames`, and passes other calls to the next `scontrol` in
    /// `PATH`.
    private static let scontrol = """
        #!/bin/sh
        set -f
        case "$1 $2 $3" in
          *[][]*) ;;
          'show hostname'*) IFS=,; printf '%s\\n' ${3:-$SLURM_JOB_NODELIST}; exit ;;
        esac
        IFS=:
        for folder in $PATH; do
          [ "$folder" = "${0%/*}" ] || [ ! -x "$folder/scontrol" ] || exec "$folder/scontrol" "$@"
        done
        echo 'scontrol: only "show hostnames" is known here' >&2
        exit 1

        """

    /// Whether the words of a command are `scontrol show hostnames`.
    static func showsHostnames(_ words: [String]) -> Bool {
        words.prefix(3).joined(separator: " ").hasPrefix("scontrol show hostname")
    }

    /// Adds `srun` and, if needed, `scontrol` to the script's `PATH`, and reports unsupported options of `srun`.
    func installCommands() {
        let scanner = ScriptScanner(script: script)
        for (line, words) in scanner.uses(of: "srun") {
            guard let word = Self.unknownOption(in: words.dropFirst()) else { continue }
            script.draft.remark(line, "srun \(word)", .scheduler, "srun does not support this option, and will fail")
        }
        script.helperPrograms.append(("srun", "#!/.godwit-init --srun\n"))
        if script.draft.has("nodes") || scanner.uses(of: "scontrol").map(\.words).contains(where: Self.showsHostnames) {
            script.helperPrograms.append(("scontrol", Self.scontrol))
        }
    }

    private static func unknownOption(in words: ArraySlice<String>) -> String? {
        var rest = words
        while let word = rest.popFirst(), word.hasPrefix("-"), word != "--" {
            let isLong = word.hasPrefix("--")
            let name = isLong ? String(word.dropFirst(2)).cut(at: "=").head : String(word.dropFirst().prefix(1))
            guard let option = options.first(where: { $0.cut(at: "=").head.parts(between: ":").contains(name) }) else {
                return word
            }
            if option.hasSuffix("="), isLong ? !word.contains("=") : word.count == 2 { _ = rest.popFirst() }
        }
        return nil
    }
}
