import ClusterModel

/// The files that one call of a function works on.
package struct FunctionCall: Sendable, Codable, Equatable {
    /// One input file.
    package struct Input: Sendable, Codable, Equatable {
        /// A relative path, or the ID of a study on an Orthanc DICOM server.
        ///
        /// The name is private, so a stored job has it only in encrypted form.
        package var name: String
        /// The file's size; 0 if it is unknown.
        package var size: ByteCount
        /// The SHA-256 of an uploaded input, or nil for a file from the trigger.
        ///
        /// The upload is stored under the function's owner.
        package var digest: String?
        /// The body of a queue's message in Base64, of which the call has the only copy; nil for a file.
        ///
        /// It is private like the name.
        package var content: String?

        package init(name: String, size: ByteCount, digest: String? = nil) {
            self.name = name
            self.size = size
            self.digest = digest
        }

        /// Whether `text` is a relative path within the length limits, with no empty, `.` or `..` component.
        package static func isValidName(_ text: String) -> Bool {
            let parts = text.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            return text.utf8.count <= 1024 && !text.utf8.contains(0)
                && parts.allSatisfy { $0.count <= 255 && ($0.count > 2 || !$0.allSatisfy(".".utf8.contains)) }
        }
    }

    /// The folder of the container that holds the inputs, each under its name.
    package static let inputFolder = "/godwit/input"
    /// The folder of the container that `TMP_OUTPUT_DIR` names.
    package static let outputFolder = "/godwit/output"
    /// The file in which a program that fails may tell its caller why.
    package static let failureMessageFile = outputFolder + "/failure-message"
    /// The maximum length of a failure message, in Unicode scalars.
    package static let failureMessageLimit = 500
    /// The maximum number of inputs of one call.
    package static let inputLimit = 500

    /// The input files; empty for a call of a job template.
    package var inputs: [Input]
    /// The user who called the function directly, or nil if the trigger started the call.
    package var caller: UserID?
    /// The place that the caller has chosen among those of the function.
    package var place: CallPlace?

    /// Whether the inputs are messages from a queue.
    package var holdsMessages: Bool { inputs.first?.content != nil }

    /// Makes a program's text one bounded line without control characters; nil if nothing is left.
    package static func failureMessage(from text: String) -> String? {
        let words = text.unicodeScalars.split { $0.isControl || $0 == " " }
        let line = words.map { String($0) }.joined(separator: " ")
        guard line.unicodeScalars.count > failureMessageLimit else { return line.isEmpty ? nil : line }
        return String(line.unicodeScalars.prefix(failureMessageLimit - 3)) + "..."
    }

    package init(inputs: [Input], caller: UserID? = nil) {
        self.inputs = inputs
        self.caller = caller
    }
}

extension JobSpecification {
    /// The possibly empty path under `output.to` for a call's results.
    ///
    /// The job's private values must be decrypted first.
    package var resultFolder: String { function?.results == .flat ? "" : files.call?.inputs.first?.name ?? "" }

    /// The job of one call of this function.
    ///
    /// The job of a direct call has no trigger and no output destination, because its results belong to the caller.
    package func call(_ call: FunctionCall, parameters values: [String: String] = [:]) -> JobSpecification {
        var job = self
        let parameters = (function?.parameters ?? []).map {
            EnvironmentVariable(name: $0.name, value: values[$0.name] ?? $0.defaultValue ?? "")
        }
        job.environment = (environment + parameters).sorted { $0.name < $1.name }
        job.files.call = call
        // A retry can meet a newer version of the function, which no longer has the caller's place.
        if let place = call.place, function?.runOn?.contains(place) != true { job.files.call?.place = nil }
        job.files.samples = []
        if call.caller != nil {
            job.files.trigger = nil
            job.files.output = nil
        }
        job.function?.callers = []
        job.function?.title = ""
        job.function?.description = ""
        job.function?.parameters = parameters.map { FunctionParameter(name: $0.name) }
        return job
    }

    /// The job that repeats an earlier call with this version of the function.
    ///
    /// The private values of `earlier` must be decrypted.
    package func call(repeating earlier: JobSpecification) -> JobSpecification {
        // Calls started by the trigger use the current parameter defaults.
        let given = earlier.files.call?.caller == nil ? [] : earlier.parameterValues
        let allowed = given.filter { value in
            function?.parameters.first { $0.name == value.name }?.expectation(unmetBy: value.value) == nil
        }
        let values = Dictionary(allowed.map { ($0.name, $0.value) }) { $1 }
        return call(earlier.files.call ?? FunctionCall(inputs: []), parameters: values)
    }

    /// The environment variables of a call that hold its parameters.
    package var parameterValues: [EnvironmentVariable] {
        environment.filter { variable in function?.parameters.contains { $0.name == variable.name } == true }
    }
}
