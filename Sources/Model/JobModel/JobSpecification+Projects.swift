extension JobSpecification.ImageSource {
    /// Stands for `image: {build: ...}`, which a client replaces before it submits the job; only a plan may have it.
    ///
    /// No job file can name it, because the parser puts a transport such as `docker://` before every reference.
    package static let unbuilt = Self.registry(reference: "unbuilt")
}

extension JobSpecification {
    /// The folder in the container to which the names of the stored `output.paths` are relative.
    package var outputPrefix: String? {
        get { extraKeys["output.prefix"]?.text }
        set { extraKeys["output.prefix"] = newValue.map { ExtraKey($0, version: 11, isPrivate: false) } }
    }
}
