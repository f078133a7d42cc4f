/// How the driver's libraries get into containers.
struct GPUDriverFiles: GPUScenario {
    static let name = "GPUDriverFiles"
    static let promise = "users' jobs load a stand-in GPU driver, and no CDI hook runs on their files"
    static let module = "driver_files"
    static let nodes = ["north3"]
    static let gpus = ["north3": "40,40"]
    static let isLong = true
}
