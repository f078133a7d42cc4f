/// The real Apptainer inside batch scripts.
struct NestedContainers: PythonScenario {
    static let name = "NestedContainers"
    static let promise = "a batch script runs Apptainer where that is allowed, and root never enters such a job"
    static let folder = "isolation"
    static let module = "nested"
    static let layout = ["north:public"]
    static let nodes = ["north3"]
    static let isLong = true
}
