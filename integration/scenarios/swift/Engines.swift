/// Programs use the GA4GH Task Execution Service API.
struct TESRequests: PythonScenario {
    static let name = "TESRequests"
    static let promise = "TES tasks get their inputs, store their outputs, fail clearly, and keep their content private"
    static let folder = "engines"
    static let module = "tes_requests"
    static let nodes = ["north3"]
}

/// Tasks with several executors, with Nextflow's outputs, and with several storages.
struct TESPipelines: PythonScenario {
    static let name = "TESPipelines"
    static let promise = "executors share their files, also through a migration or a crash, and all outputs are stored"
    static let folder = "engines"
    static let module = "tes_pipelines"
    static let nodes = WebPage.nodes
    static let settings = WebPage.settings
    static let isLong = true
}

/// Real clients of TES, configured as in the manual.
struct TESEngines: PythonScenario {
    static let name = "TESEngines"
    static let promise = "py-tes and Cromwell run, fail and cancel tasks, which outlast the leader and a drain"
    static let folder = "engines"
    static let module = "tes_engines"
    static let nodes = WebPage.nodes
    static let settings = WebPage.settings
    static let isLong = true
    static let timeLimit = Duration.seconds(900)
}

/// Real clients of Slurm's commands, configured as in the manual.
struct SlurmEngines: PythonScenario {
    static let name = "SlurmEngines"
    static let promise =
        "Snakemake, Dask, submitit and Parsl run, fail and cancel jobs; a workflow outlasts the leader and a drain"
    static let folder = "engines"
    static let module = "slurm_engines"
    static let nodes = WebPage.nodes
    static let settings = WebPage.settings
    static let isLong = true
    static let timeLimit = Duration.seconds(900)
}
