/// The settings of a function, which runs a job for each call or new input file.
///
/// Its trigger and samples are stored in ``JobFiles``.
package struct FunctionSettings: Sendable, Codable, Equatable {
    /// Whether a direct call must include an input file.
    package enum InputRequirement: String, Sendable, Codable, CaseIterable {
        case required, optional
        /// The function is a job template: a call has only parameters.
        case none
    }

    /// Where in `output.to` the results of a call go.
    package enum ResultLayout: String, Sendable, Codable, CaseIterable {
        /// Into a folder with the name of the input.
        case byInput
        /// Into `output.to` itself; the program must choose names that differ.
        case flat
    }

    /// The range of ``atOnce``.
    package static let concurrencyRange = 1...1000
    /// The entry in ``callers`` that allows all users who may submit jobs.
    package static let everyone = "*"

    /// The maximum number of calls that run at once.
    package var atOnce = 20
    /// The maximum number of files in one call.
    package var batchFiles = 1
    /// How long the first file of a batch waits for the others.
    package var batchWait = Duration.zero
    package var results = ResultLayout.byInput
    package var input = InputRequirement.required
    /// The accounts whose users may call the function, in addition to its owner.
    package var callers: [String] = []
    /// The owner's service to which each file is posted instead of starting a container.
    ///
    /// A function that has such a service is called a warm function.
    package var service: String?
    /// The HTTP path to which a warm function posts its files.
    package var servicePath = "/"
    /// The heading in the catalogue of functions; if it is empty, the function's name is shown.
    package var title = ""
    package var description = ""
    package var parameters: [FunctionParameter] = []
    /// The places that calls may use, in the order of ``CallPlace``; nil means only the cluster.
    package var runOn: [CallPlace]?
    /// How long a program may run in Lambda, if that is less than its time limit.
    package var lambdaTimeLimit: Duration?
    /// Set for a call while it is in AWS; not a key of the job file.
    package var remotePlace: CallPlace?

    package init() {}
}

/// A value that a caller chooses, and that the program gets as an environment variable.
package struct FunctionParameter: Sendable, Codable, Equatable {
    /// The type of a parameter's value.
    package enum Kind: String, Sendable, Codable, CaseIterable {
        case text, integer, number, boolean, choice
    }

    /// The name of the environment variable.
    package var name: String
    package var kind = Kind.text
    package var description = ""
    /// Nil when every call must give a value.
    package var defaultValue: String?
    /// The smallest value that is allowed.
    package var minimum: Double?
    /// The largest value that is allowed.
    package var maximum: Double?
    /// The values of a choice.
    package var choices: [String] = []

    package init(name: String) { self.name = name }

    /// Validates a value, and returns nil if it is allowed or else a description such as "a number from 0 up to 1".
    package func expectation(unmetBy value: String) -> String? {
        switch kind {
        case .text: return value.utf8.count <= 4096 && !value.utf8.contains(0) ? nil : "a text of at most 4096 bytes"
        case .boolean: return ["true", "false"].contains(value) ? nil : "true or false"
        case .choice: return choices.contains(value) ? nil : "one of \(choices.joined(separator: ", "))"
        case .integer, .number:
            let isDecimal = value.utf8.count <= 64 && value.utf8.allSatisfy("0123456789+-.eE".utf8.contains)
            let number = kind == .integer ? Int(value).map(Double.init) : Double(value)
            if isDecimal, let number, number.isFinite, number >= minimum ?? number, number <= maximum ?? number {
                return nil
            }
            let bounds = [minimum.map { " from \($0.documentText)" }, maximum.map { " up to \($0.documentText)" }]
            return (kind == .integer ? "a whole number" : "a number") + bounds.compactMap(\.self).joined()
        }
    }
}

extension JobSpecification {
    /// Whether this job is a warm function or a call of a warm function, and so has no image and no container.
    package var isWarm: Bool { function?.service != nil }
}
