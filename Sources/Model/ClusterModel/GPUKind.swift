/// The model and memory of a GPU, or a job's requirements for them.
package struct GPUKind: Sendable, Codable, Hashable, CustomStringConvertible {
    /// The model name; in a requirement, a phrase that the device's name must contain, such as `A100`.
    package var model: String?
    /// The device memory; in a requirement, the minimum.
    package var memory: ByteCount?

    package init(model: String? = nil, memory: ByteCount? = nil) {
        self.model = model
        self.memory = memory
    }

    /// Whether a device meets this requirement; names match by whole words, so `A10` does not match `A100`.
    package func isMet(by device: GPUKind) -> Bool {
        guard device.memory ?? .zero >= memory ?? .zero else { return false }
        let wanted = words
        let found = device.words
        return wanted.isEmpty || found.indices.contains { found[$0...].starts(with: wanted) }
    }

    /// The model's name in lower-case words.
    package var words: [Substring] { (model ?? "").lowercased().split { !$0.isLetter && !$0.isNumber } }

    package var description: String {
        [model.map { "of model \($0)" }, memory.map { "with \($0)" }].compactMap(\.self).joined(separator: " ")
    }
}
