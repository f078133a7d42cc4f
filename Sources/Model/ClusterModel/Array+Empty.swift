extension Array {
    /// The array, or nil if it is empty.
    package var nilIfEmpty: Self? { isEmpty ? nil : self }
}
