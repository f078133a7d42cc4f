import JobModel

/// Reads the container options of Pyxis, NVIDIA's plug-in for Slurm.
package enum PyxisOptions {
    /// Converts `[docker://][USER@]REGISTRY#IMAGE` to an ordinary reference, and returns any other text as it is.
    package static func image(_ text: String) -> String {
        guard !text.hasPrefix("/"), !text.hasPrefix("."), case (let registry, let image?) = text.cut(at: "#") else {
            return text
        }
        return "docker://\(registry.trimmingPrefix("docker://").split(separator: "@").last ?? "")/\(image)"
    }

    /// Reads `--container-mounts=SOURCE[:TARGET[:FLAGS]],...`.
    static func readMounts(_ option: ScriptOption, into script: BatchScript) {
        let draft = script.draft
        for parts in option.value.split(separator: ",").map({ String($0).parts(between: ":") }) {
            let source = absolute(parts[0], from: draft.submitter.folder)
            let target = parts.dropFirst().first ?? source
            let flags = parts.dropFirst(2).flatMap { $0.parts(between: "+") }
            guard parts[0].hasPrefix("/") || parts[0].hasPrefix("."), target.hasPrefix("/"),
                flags.allSatisfy(["ro", "rw", "rprivate"].contains)
            else { return option.reportInvalid("mounts such as /data:/data:ro,./results:/results") }
            let mountPoint = absolute(target, from: "/")
            draft.unmount(mountPoint)
            draft.mount(source, at: mountPoint, isReadOnly: flags.contains("ro"))
        }
    }
}
