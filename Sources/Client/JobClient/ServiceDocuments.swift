import ClusterModel
import ControlMessages
import ForeignJobs
import FoundationEssentials
import JobFile
import Methods
import YAML

/// What a file for `service apply` describes.
enum ServiceFile {
    /// Services that are applied together.
    case stack(WireDocument)
    /// Services or functions, in the order in which to apply them.
    case separate([WireDocument])
}

extension Submission {
    /// The source as Godwit's own documents.
    ///
    /// Another system's file is converted, its remarks are reported, and its secrets' files are stored. A native file
    /// is split at `---` lines. All parts are validated before any is applied.
    func serviceDocuments(isPlan: Bool) async throws -> ServiceFile {
        let services = try await convert(isPlan: isPlan) { defaults in
            try conversion.services(
                source,
                by: submitter,
                defaults: defaults,
                reportsParseErrors: conversion.firstGivenOption != nil
            )
        }
        guard let first = services.first else {
            try requireNoConversionOption()
            return try isStackFile() ? .stack(source) : .separate(nativeDocuments())
        }
        report(.remarks(services.remarks))
        let differences = services.differences(beyond: conversion.acceptedDifferences)
        guard differences.isEmpty else {
            throw SubmissionFailure.differs(first.kind, accept: conversion.acceptedDifferences + differences)
        }
        if !isPlan { try await storeSecretFiles(of: services) }
        func document(_ remark: String, _ text: String) -> WireDocument {
            var document = source
            document.name += " (\(remark))"
            document.content = Data(text.utf8)
            return document
        }
        if let text = services.stackText { return .stack(document("converted", text)) }
        return .separate(
            services.map {
                document(services.count == 1 ? "converted" : "\($0.name), converted", $0.text(named: $0.name))
            }
        )
    }

    /// Whether the source is a stack file; throws if it is an invalid one.
    private func isStackFile() throws -> Bool {
        guard let root = try? YAMLDocument.read(Array(source.content)) else { return false }
        do throws(DocumentProblems) {
            let time = Timestamp(seconds: now())
            return try StackFile(root, folder: source.workingDirectory, now: time) != nil
        } catch {
            throw SubmissionFailure.invalidDocument(source, .local(error.description, problems: error.problems))
        }
    }

    private func nativeDocuments() throws -> [WireDocument] {
        guard let text = try? TextDecoder.read(Array(source.content)) else { return [source] }
        do throws(DocumentProblems) {
            var parts: [WireDocument] = []
            let texts = try ForeignJob.documentTexts(in: text)
            for part in texts.count > 1 ? texts : [] {
                let node = try YAMLDocument.read(Array(part.utf8))
                guard !node.isNull else { continue }
                _ = try JobSpecificationParser.parse(
                    node,
                    folder: source.workingDirectory,
                    now: Timestamp(seconds: now())
                )
                parts.append(source)
                parts[parts.count - 1].content = Data(part.utf8)
            }
            return parts.isEmpty ? [source] : parts
        } catch {
            throw SubmissionFailure.invalidDocument(source, .local(error.description, problems: error.problems))
        }
    }
}
