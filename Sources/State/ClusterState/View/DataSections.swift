extension ViewSections {
    /// The sections for volumes, data sets, secrets, keys and machines.
    static let data: [any ViewSection.Type] = []
}
