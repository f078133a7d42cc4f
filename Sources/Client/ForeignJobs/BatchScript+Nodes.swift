import JobModel

/// The tasks of a script, spread evenly over its nodes; if there is a remainder, the first nodes get one more each.
struct TaskLayout {
    var nodes: Int
    var tasks: Int

    /// The number of tasks on the first node, which has the most.
    var maxTasksPerNode: Int { perNode(tasks) }

    /// Divides a quantity that is requested for the whole job by the number of nodes, rounding up.
    func perNode(_ total: Int) -> Int { (total + nodes - 1) / nodes }

    /// The tasks per node in Slurm's notation, such as `3(x2),2`.
    var text: String {
        [(maxTasksPerNode, tasks % nodes), (tasks / nodes, nodes - tasks % nodes)].filter { $0.1 > 0 }
            .map { Self.text($0.0, times: $0.1) }.joined(separator: ",")
    }

    static func text(_ number: Int, times: Int) -> String { times == 1 ? "\(number)" : "\(number)(x\(times))" }
}

// Scripts with several nodes or tasks.
extension BatchScript {
    /// Makes the job a multi-node job if needed, and configures `mpirun` for its tasks.
    func applyTaskLayout(_ layout: TaskLayout, at place: SourcePosition) {
        guard layout.nodes > 1 else {
            guard layout.tasks > 1 else { return }
            for (name, value) in GangLaunch.mpiVariables.sorted(by: <) where draft.variable(name) == nil {
                set(name, to: value)
            }
            return writeHostFiles(layout, host: "localhost")
        }
        draft.set("nodes.count", .unquoted("\(layout.nodes)", at: place))
        draft.set("nodes.ranks", .unquoted("\(layout.maxTasksPerNode)", at: place))
        draft.set("launch", .unquoted("mpi"), because: "the script runs on the first node")
        // The default host files give every node the same number of tasks.
        if !layout.tasks.isMultiple(of: layout.nodes) { writeHostFiles(layout, host: Self.hostOfMember) }
    }

    /// Writes the file that has a line with the host name for each task.
    func writeNodeFile(_ layout: TaskLayout, named variable: String) {
        let line = layout.nodes > 1 ? Self.hostOfMember : "$HOSTNAME"
        write(variable, layout, "i=0; while [ $((i += 1)) -le \(layout.maxTasksPerNode) ]; do echo \"\(line)\"; done")
    }

    private static let hostOfMember = "\(GangLaunch.hostname(of: 0).dropLast())$n"

    private func writeHostFiles(_ layout: TaskLayout, host: String) {
        let tasks = "$((\(layout.tasks / layout.nodes) + (n < \(layout.tasks % layout.nodes))))"
        for file in GangLaunch.hostFiles {
            write(file.variables.joined(separator: " "), layout, "echo \"\(host)\(file.separator)\(tasks)\"")
        }
    }

    /// Writes a temporary file by running `command` for each node `$n`, and sets `variables` to its path.
    private func write(_ variables: String, _ layout: TaskLayout, _ command: String) {
        setupCommands += [
            "godwit_hosts=$(mktemp)",
            "(n=-1; while [ $((n += 1)) -lt \(layout.nodes) ]; do \(command); done) >\"$godwit_hosts\"",
        ]
        setAtLaunch(variables, to: "\"$godwit_hosts\"")
    }
}
