/// What a GPU device is, or what a job wants one to be.
package struct GPUKind: Sendable, Codable, Hashable, CustomStringConvertible {
    /// Of a job: words that follow each other in the device's name.
    package var model: String?
    /// Of a job: the least.
    package var memory: ByteCount?

    package init(model: String? = nil, memory: ByteCount? = nil) {
        self.model = model
        self.memory = memory
    }

    /// Whether a device is what a job wants; by whole words, so that `A10` is no `A100`.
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
