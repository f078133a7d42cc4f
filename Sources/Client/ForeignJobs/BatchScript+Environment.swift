// The environment variables that a script inherits from its submitter.
extension BatchScript {
    /// Environment variables about the submitter's machine, login or enclosing job; `*` matches any suffix.
    private static let machineVariables = """
        _ PWD OLDPWD SHELL SHLVL HOST HOSTNAME HOSTTYPE MACHTYPE OSTYPE TMPDIR TMP TEMP MAIL TERM TERMCAP COLORTERM \
        LINES COLUMNS DISPLAY WAYLAND_DISPLAY XAUTHORITY TMUX TMUX_PANE STY KRB5CCNAME GPG_TTY NOTIFY_SOCKET \
        LD_PRELOAD ENV BASH_ENV CUDA_VISIBLE_DEVICES ROCR_VISIBLE_DEVICES HIP_VISIBLE_DEVICES NVIDIA_VISIBLE_DEVICES \
        SSH_* DBUS_* XDG_SESSION_* XDG_RUNTIME_DIR MODULE* LOADEDMODULES _LMFILES_ LMOD_* _Module* __LMOD_* \
        SLURM* PBS_* GODWIT_* PET_* PMI_* PMIX_* OMPI_COMM_WORLD_* HYDRA_HOST_FILE HYDRA_LAUNCHER_EXEC \
        OMPI_MCA_orte_* OMPI_MCA_plm_* PRTE_MCA_prte_* PRTE_MCA_plm_*
        """.fields
    /// Environment variables that locate the machine's software; they are valid on a node, but not in an image.
    private static let softwareVariables = """
        PATH LD_LIBRARY_PATH LIBRARY_PATH CPATH MANPATH INFOPATH PKG_CONFIG_PATH LOCPATH PYTHONHOME VIRTUAL_ENV \
        CONDA_* JAVA_HOME GOROOT CUDA_HOME SSL_CERT_FILE SSL_CERT_DIR
        """.fields

    /// Copies the submitter's environment into the job, except for variables that the job already sets.
    func inheritEnvironment() {
        let submitter = draft.submitter
        let excluded = Self.machineVariables + (draft.runsOnNodeFiles ? [] : Self.softwareVariables)
        let words = Set(lines.flatMap { $0.split { !$0.isIdentifierCharacter } }.map(String.init))
        for name in submitter.environmentNames.sorted()
        where isVariableName(name) && draft.variable(name) == nil && !launchVariables.contains(name) {
            guard !excluded.contains(where: { $0.last == "*" ? name.hasPrefix($0.dropLast()) : name == $0 }),
                !submitter.isPrinted || words.contains(name), let value = submitter.environment(name)
            else { continue }
            if value.unicodeScalars.contains("\u{FFFD}") {
                let difference = words.contains(name) ? Difference.variables : nil
                draft.remark(0, "$" + name, difference, "its value is not UTF-8, so it is not set")
            } else {
                draft.setVariable(name, value)
                draft.reasons["env.\(name)"] = "from the submitter's environment"
            }
        }
        guard submitter.isPrinted else { return }
        let reason =
            "only the environment variables that the script names are printed; submitting it passes all of them"
        draft.remark(0, "", nil, reason)
    }
}
