import ClusterModel
import LinuxSystem

/// Builds the batch script and `sbatch` options of a pilot (an agent that runs as a Slurm job).
package struct PilotScript: Sendable {
    /// The allowed keys of the provider's configuration file.
    static let keys = ["kind", "program", "scratch", "setup", "sbatch", "settings"]
    /// The machine class options, each of which is passed to `sbatch` under the same name.
    private static let classOptions = [
        "partition", "account", "qos", "constraint", "reservation", "gres", "nodelist", "exclude",
    ]
    /// The agent settings that cannot be overridden, because they isolate pilots on one host or come from the machine
    /// class.
    private static let reservedSettings: Set = [
        "identity.bundle", "cluster.join", "cluster.voter", "folders.state", "folders.runtime", "checkpoints.tmpfs",
        "machines.providers", "machines.allocationEnd",
    ]
    /// The memory that is requested for the agent, in addition to that of its jobs.
    private static let agentMemoryBytes: Int64 = 256 << 20

    /// The path of `godwitd` on the compute nodes.
    package var program = LocalProvider.ownProgram
    /// A folder on the compute node's local disk; nil means `$TMPDIR`, or /tmp if that is unset.
    package var scratch: String?
    /// Shell commands that run first, such as `module load apptainer`.
    package var setup = ""
    /// Extra arguments for `sbatch`.
    package var options: [String] = []
    /// Extra settings for the agent, as `section.key=value`.
    package var settings: [String] = []

    package init() {}

    /// Reads settings whose keys were checked against ``keys``.
    init(_ file: DocumentMapping, reader: inout DocumentReader) {
        program = reader.absolutePath("program", of: file) ?? program
        scratch = reader.absolutePath("scratch", of: file)
        setup = reader.text("setup", in: file) ?? ""
        settings = reader.agentSettings(of: file, except: Self.reservedSettings)
        let path = file.path("sbatch")
        let nodes = file["sbatch"].flatMap { reader.list($0, path: path, expected: "a list of options") } ?? []
        options = nodes.enumerated().compactMap { index, node in
            reader.value(node, path: "\(path)[\(index)]", expected: "an option such as --exclusive or --nice=10") {
                $0.hasPrefix("--") ? $0 : nil
            }
        }
    }

    /// Builds the arguments for `sbatch`.
    func options(for name: String, _ launch: LaunchParameters, timeLimit: Duration) throws(ProviderError) -> [String] {
        let classValues = try ClassOptions(launch, known: Self.classOptions)
        // A pilot's initial identity can be used only once, so a requeued pilot could not join.
        var arguments = [
            "--job-name=godwit-\(name)", "--nodes=1", "--ntasks=1", "--no-requeue", "--open-mode=truncate",
        ]
        arguments.append("--cpus-per-task=\(Int(launch.vcpus.rounded(.up)))")
        arguments.append("--mem=\((launch.memory + Self.agentMemoryBytes) >> 20)M")
        arguments.append("--time=\(Int((timeLimit.inSeconds / 60).rounded(.up)))")
        if launch.gpus > 0, classValues["gres"] == nil { arguments.append("--gres=gpu:\(launch.gpus)") }
        return arguments + Self.classOptions.compactMap { key in classValues[key].map { "--\(key)=\($0)" } } + options
    }

    /// The batch script; `folder` has the pilot's initial identity file and an empty configuration.
    ///
    /// The agent is not started with `srun`. With `srun` it would be a job step, and Slurm sends SIGTERM to job steps
    /// when the grace time of a preemption begins. That signal would also reach the containers.
    func text(_ launch: LaunchParameters, timeLimit: Duration, folder: String) -> String {
        var defaultSettings = [
            "cluster.voter=never", "listen.port=0", "metrics.enabled=false",
            "qos.capacity=\(launch.vcpus.documentText)",
            "limits.memory=\(launch.memory)",
        ]
        if launch.isUserOwned { defaultSettings.append("listen.address=127.0.0.1") }
        let arguments =
            launch.seeds.flatMap { ["--join", $0] } + (defaultSettings + settings).flatMap { ["--set", $0] }
        return #"""
            #!/bin/bash
            end=$(($(date +%s) + \#(Int(timeLimit.inSeconds))))
            if ((${SLURM_JOB_END_TIME:-end} < end)); then end=$SLURM_JOB_END_TIME; fi
            \#(setup)
            umask 077
            work=$(mktemp -d \#(scratch.map(\.quotedForShell) ?? #""${TMPDIR:-/tmp}""#)/godwit.XXXXXX) || exit
            kill_tree() {
                local child
                for child in $(cat /proc/"$1"/task/*/children); do kill_tree "$child"; done
                kill -KILL "$1"
            }
            # Containers outlive their agent, and only some sites kill what a batch job leaves behind.
            clean_up() {
                local file
                for file in $(grep -lasF "$work/state/containers/" /proc/[0-9]*/cmdline); do
                    if [[ $(<"${file%cmdline}comm") == godwit-shim ]]; then kill_tree "${file//[^0-9]/}"; fi
                done
                chmod -R u+rwX "$work"
                rm -rf "$work"
            }
            trap 'clean_up 2>/dev/null' EXIT
            mv \#(folder.quotedForShell)/{node.pem,agent.yaml} "$work" && cd "$work" || exit
            \#(program.quotedForShell) run --config "$work/agent.yaml" --set "identity.bundle=$work/node.pem" \
                --set "folders.state=$work/state" --set "folders.runtime=$work/run" \
                --set "checkpoints.tmpfs=$work/images" --set "machines.providers=$work/providers" \
                --set "machines.allocationEnd=$(date -u -d "@$end" +%Y-%m-%dT%H:%M:%SZ)" \
                \#(arguments.map(\.quotedForShell).joined(separator: " ")) &
            agent=$!
            # The allocation ends with this script, so it waits while the agent saves its jobs.
            trap 'kill "$agent" 2>/dev/null' TERM
            while wait "$agent"; status=$?; kill -0 "$agent" 2>/dev/null; do :; done
            exit "$status"

            """#
    }
}
