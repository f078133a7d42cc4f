/// Tells libraries how many threads to start.
///
/// Slurm binds a job to its CPUs, and libraries count those. A Godwit job has a share of all CPUs of its node instead.
enum ThreadCounts {
    /// OpenBLAS, MKL, NumExpr, PyTorch and `nproc` fall back to `OMP_NUM_THREADS`.
    ///
    /// Their own variables stay unset, because those would override a script's setting of that one.
    private static let variables = """
        OMP_NUM_THREADS GOMAXPROCS RAYON_NUM_THREADS JULIA_CPU_THREADS NUMBA_NUM_THREADS LOKY_MAX_CPU_COUNT \
        PYTHON_CPU_COUNT
        """
    /// Holds the default, so that `srun` and a nested `sbatch` can tell it from the user's own values.
    private static let marker = "GODWIT_THREADS"
    /// The commands that start a process for each task; `srun` adapts the counts itself.
    private static let launchers = ["mpirun", "mpiexec", "mpiexec.hydra", "parallel"]
    /// Keeps `mpirun -np $(nproc)` right in a script whose default is that of one task.
    private static let nproc = """
        #!/bin/sh
        [ -n "$SLURM_STEPID" ] || [ "$OMP_NUM_THREADS" != "$\(marker)" ] || export OMP_NUM_THREADS="$SLURM_CPUS_ON_NODE"
        command -p nproc "$@"

        """

    /// A line of shell that gives the default to the variables that have no value.
    static let command =
        "export " + variables.fields.map { "\($0)=\"${\($0):-$\(marker)}\"" }.joined(separator: " ")

    /// Whether a variable has the default of the job in which the submitter runs.
    static func isDefault(_ name: String, in environment: (String) -> String?) -> Bool {
        environment(marker).map { variables.fields.contains(name) && environment(name) == $0 } ?? false
    }

    /// Makes the CPUs of the job's node the default, or those of one task if the script starts several.
    static func set(in script: BatchScript, layout: TaskLayout) {
        let words = script.lines.filter { !$0.hasPrefix("#") }.flatMap(\.fields)
        let hasLauncher = words.contains { word in launchers.contains { word == $0 || word.hasSuffix("/" + $0) } }
        let tasks = hasLauncher || layout.nodes > 1 ? layout.maxTasksPerNode : 1
        script.setAtLaunch(marker, to: "$((SLURM_CPUS_ON_NODE / \(tasks)))")
        script.set("GODWIT_THREAD_VARIABLES", to: variables)
        script.setupCommands.append(command)
        if tasks > 1 { script.helperPrograms.append(("nproc", nproc)) }
    }
}
