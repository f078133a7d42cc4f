/// Decides which of the submitter's environment variables reach a job.
enum InheritedVariables {
    /// Environment variables about the submitter's machine, login or enclosing job; `*` matches any suffix.
    private static let machineVariables = """
        _ PWD OLDPWD SHELL SHLVL HOST HOSTNAME HOSTTYPE MACHTYPE OSTYPE TMPDIR TMP TEMP MAIL TERM TERMCAP COLORTERM \
        LINES COLUMNS DISPLAY WAYLAND_DISPLAY XAUTHORITY TMUX TMUX_PANE STY KRB5CCNAME GPG_TTY NOTIFY_SOCKET \
        LD_PRELOAD CUDA_VISIBLE_DEVICES ROCR_VISIBLE_DEVICES HIP_VISIBLE_DEVICES NVIDIA_VISIBLE_DEVICES \
        SSH_* DBUS_* XDG_SESSION_* XDG_RUNTIME_DIR SHELLOPTS BASHOPTS \
        SLURM* PBS_* GODWIT_* PET_* PMI_* PMIX_* OMPI_COMM_WORLD_* HYDRA_HOST_FILE HYDRA_LAUNCHER_EXEC \
        OMPI_MCA_orte_* OMPI_MCA_plm_* PRTE_MCA_prte_* PRTE_MCA_plm_*
        """.fields
    /// Environment variables that locate the machine's software; they are valid on a node, but not in an image.
    private static let softwareVariables = """
        PATH LD_LIBRARY_PATH LIBRARY_PATH CPATH MANPATH INFOPATH PKG_CONFIG_PATH LOCPATH PYTHONHOME VIRTUAL_ENV \
        CONDA_* JAVA_HOME GOROOT CUDA_HOME SSL_CERT_FILE SSL_CERT_DIR \
        ENV BASH_ENV BASH_FUNC_* MODULE* LOADEDMODULES* _LMFILES_* LMOD_* _Module* __LMOD_* __MODULES_*
        """.fields

    /// Whether a variable or exported function is passed on; `isOnNode` is for a job with the node's programs.
    static func includes(_ name: String, of environment: (String) -> String?, isOnNode: Bool) -> Bool {
        if name == "SLURM_MPI_TYPE" { return true }
        guard isVariableName(name) || function(named: name) != nil, !ThreadCounts.isDefault(name, in: environment)
        else { return false }
        let excluded = machineVariables + (isOnNode ? [] : softwareVariables)
        return !excluded.contains { $0.last == "*" ? name.hasPrefix($0.dropLast()) : name == $0 }
    }

    /// The function that bash exports in a variable such as `BASH_FUNC_module%%`; nil for any other variable.
    static func function(named variable: String) -> String? {
        guard variable.hasPrefix("BASH_FUNC_"), variable.hasSuffix("%%") || variable.hasSuffix("()") else { return nil }
        return String(variable.trimmingPrefix("BASH_FUNC_").dropLast(2))
    }
}

extension BatchScript {
    /// Copies the submitter's environment into the job, except for variables that the job already sets.
    func inheritEnvironment() {
        let submitter = draft.submitter
        let words = Set(lines.flatMap { $0.split { !$0.isIdentifierCharacter } }.map(String.init))
        for name in submitter.environmentNames.sorted()
        where draft.variable(name) == nil && !launchVariables.contains(name) {
            guard InheritedVariables.includes(name, of: submitter.environment, isOnNode: draft.runsOnNodeFiles),
                !submitter.isPrinted || words.contains(name), let value = submitter.environment(name)
            else { continue }
            if value.unicodeScalars.contains("\u{FFFD}") {
                let difference = words.contains(name) ? Difference.variables : nil
                draft.remark(0, "$" + name, difference, "its value is not UTF-8, so it is not set")
            } else {
                draft.setVariable(name, value)
                if InheritedVariables.function(named: name) != nil { needsBash = true }
                draft.keyComments["env.\(name)"] = "from the submitter's environment"
            }
        }
        guard submitter.isPrinted else { return }
        let reason =
            "only the environment variables that the script names are printed; submitting it passes all of them"
        draft.remark(0, "", nil, reason)
    }
}
