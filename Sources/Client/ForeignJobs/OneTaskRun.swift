/// The `srun` of a script: it runs its program once, where it is.
struct OneTaskRun {
    let script: BatchScript
    /// How often Slurm's would run it, unless it is told otherwise.
    let taskCount: Int

    /// Options that mean nothing for one task that has the container to itself.
    private static let flags = "-u --unbuffered -v --verbose -Q --quiet -K --exclusive --exact --overlap".fields
    private static let valued = """
        -c --cpus-per-task -J --job-name -G --gpus --gres --gpus-per-task --gpus-per-node --mem --mem-per-cpu --mpi \
        --cpu-bind --cpu_bind --gpu-bind --hint -m --distribution -p --partition -A --account --kill-on-bad-exit
        """.fields
    private static let counts = "-n --ntasks -N --nodes --ntasks-per-node".fields

    /// Gives the script the program, and remarks on the lines that ask more of it.
    func provide() {
        var isAnnounced = false
        for (line, words) in ScriptSurvey(script: script).uses(of: "srun") {
            var (rest, tasks, nodes) = (words.dropFirst(), "\(taskCount)", "1")
            while let word = rest.popFirst(), word.hasPrefix("-"), word != "--" {
                let isShort = !word.hasPrefix("--") && word.count > 2
                let (name, given) = isShort ? (String(word.prefix(2)), String(word.dropFirst(2))) : word.cut(at: "=")
                if Self.flags.contains(word) || word == "--kill-on-bad-exit" || word == "--export=ALL" { continue }
                guard (Self.valued + Self.counts).contains(name) else {
                    script.draft.remark(line, "srun \(word)", .scheduler, "srun does not know this here, and will fail")
                    break
                }
                let value = given ?? rest.popFirst() ?? ""
                if name == "-N" || name == "--nodes" {
                    nodes = value
                } else if Self.counts.contains(name) {
                    tasks = value
                }
            }
            guard tasks != "1" || nodes != "1" else { continue }
            script.draft.remark(line, "srun", .tasks, "it runs its program once, not once for each task")
            isAnnounced = true
        }
        script.programs.append(("srun", Self.text(runsOnceAnyway: isAnnounced)))
    }

    /// A call for several tasks that was not seen, and so not accepted, fails.
    private static func text(runsOnceAnyway: Bool) -> String {
        func pattern(_ names: [String]) -> String {
            names.map { $0.hasPrefix("--") ? $0 + "=*" : $0 + "?*" }.joined(separator: "|")
        }
        let guardian = "[ \"$tasks$nodes\" = 11 ] || { echo 'srun: only one task can run here' >&2; exit 1; }\n"
        return """
            #!/bin/sh
            tasks=${SLURM_NTASKS:-1} nodes=1
            while :; do
              case $1 in
                --) shift; break ;;
                \(flags.joined(separator: "|"))|--kill-on-bad-exit|--export=ALL) ;;
                -n|--ntasks|--ntasks-per-node) shift; tasks=$1 ;;
                -N|--nodes) shift; nodes=$1 ;;
                -n*) tasks=${1#-n} ;;
                -N*) nodes=${1#-N} ;;
                --ntasks=*|--ntasks-per-node=*) tasks=${1#*=} ;;
                --nodes=*) nodes=${1#*=} ;;
                \(valued.joined(separator: "|"))) shift ;;
                \(pattern(valued))) ;;
                -*) echo "srun: $1 is not known here" >&2; exit 1 ;;
                *) break ;;
              esac
              shift
            done
            \(runsOnceAnyway ? "" : guardian)export SLURM_NTASKS=1 SLURM_NPROCS=1
            exec "$@"

            """
    }
}
