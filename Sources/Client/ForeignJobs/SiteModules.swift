/// Makes `module` of Lmod or Environment Modules work in a script that runs with the node's programs.
///
/// As in Slurm, the script normally inherits the function and the loaded modules from the submitter's shell.
struct SiteModules {
    let script: BatchScript

    private static let commands = ["module", "ml"]
    /// Defines `module` for a submitter who has not exported it, such as one with zsh or `--export=NONE`.
    private static let initialization = """
        godwit_modules() {
          if [ -r "$MODULESHOME/init/bash" ]; then . "$MODULESHOME/init/bash"; return; fi
          for godwit_profile in /etc/profile.d/*.sh; do [ ! -r "$godwit_profile" ] || . "$godwit_profile"; done
        }
        godwit_modules </dev/null >/dev/null || :
        """
    /// Runs only where the shell has no such function.
    ///
    /// Without a module system, every module is unknown.
    private static let fallback = """
        #!/bin/sh
        if [ -z "$MODULESHOME" ]; then
          for word in "$@"; do
            case $word in -*) continue ;; purge|reset|list|unload|rm|use|unuse) break ;; esac
            echo "${0##*/} $*: error: this node has no module system; remove the line, or use an image" >&2
            exit 1
          done
          exit 0
        fi
        echo "${0##*/} $*: error: this shell lacks the function; begin the script with #!/bin/bash" >&2
        exit 127

        """

    private var draft: Draft { script.draft }

    /// Call this after the environment has been inherited.
    func enable() {
        let uses = Self.commands.flatMap(ScriptScanner(script: script).uses)
        for name in Set(uses.map { $0.words[0] }).sorted() {
            script.helperPrograms.append((name, draft.runsOnNodeFiles ? Self.fallback : "#!/bin/sh\n"))
        }
        guard draft.runsOnNodeFiles else {
            // `sbatch` prints only differences, and accepts them.
            let difference: Difference? = draft.submitter.sbatch == nil ? nil : .paths
            let reason = "no module is loaded; the image must have the software in PATH"
            for (line, words) in uses { draft.remark(line, words.joined(separator: " "), difference, reason) }
            return
        }
        remarkOnHiddenPaths(in: uses.isEmpty ? ["_LMFILES_"] : ["_LMFILES_", "MODULESHOME", "MODULEPATH"])
        if uses.isEmpty || draft.variables.contains(where: { InheritedVariables.function(named: $0.name) == "module" })
        {
            return
        }
        script.needsBash = true
        script.setupCommands.insert(Self.initialization, at: 0)
    }

    private func remarkOnHiddenPaths(in variables: [String]) {
        let paths = variables.compactMap(draft.variable).flatMap { $0.parts(between: ":") }
        let hidden = paths.first { path in
            path.hasPrefix("/") && !draft.isMounted(path) && !draft.containerHas(path)
                && draft.submitter.files.modificationStamp(path) != nil
        }
        guard let hidden else { return }
        let remedy = "an administrator allows the site's software with 'godwit access paths add'"
        draft.remark(0, hidden, .paths, "the job does not see these modules; \(remedy)")
    }
}
