import ClusterFile
package import JobModel

/// TOSCA or RADL templates converted to a cluster file, with remarks on every difference.
package struct ForeignCluster: Sendable {
    /// One file of the templates.
    package struct Source: Sendable {
        /// The path, as messages show it.
        package var name: String
        /// The content.
        package var text: String

        package init(name: String, text: String) {
            self.name = name
            self.text = text
        }
    }

    /// The errors in the first source that has any.
    package struct Failure: Error {
        /// The index of that source.
        package let source: Int
        package let problems: [DocumentProblem]

        fileprivate init(_ all: [DocumentProblem]) {
            let source = all.map { $0.position.line / linesPerSource }.min() ?? 0
            var seen: Set<String> = []
            self.source = source
            problems = all.filter {
                $0.position.line / linesPerSource == source && seen.insert($0.description).inserted
            }
            .map { problem in
                var problem = problem
                problem.position.line %= linesPerSource
                return problem
            }
        }
    }

    /// The most files that are merged.
    package static let sourceLimit = 64
    /// The sources share one range of line numbers, so that a position also tells its source.
    private static let linesPerSource = 1 << 24
    private static let byteLimit = 1 << 20

    /// The cluster file, with the remarks as comments.
    package let text: String
    /// The distinct differences, in the order of the sources.
    package let differences: [Difference]
    /// The number of values that the user must fill in.
    package let blankCount: Int

    /// Whether a text is a TOSCA or RADL template.
    package static func isTemplate(_ text: String) -> Bool {
        let lines = text.parts(between: "\n")
        return TOSCATemplate.isTemplate(lines) || RADL.isTemplate(lines)
    }

    /// Merges and converts templates of one language; `cloud` replaces the clouds that their images name.
    package init(
        _ sources: [Source],
        inputs: [String: String] = [:],
        cloud: TemplateCloud? = nil,
        reader: ForeignJob.Reader
    ) throws(Failure) {
        var submitter = Submitter()
        submitter.inputs = inputs
        let draft = Draft(submitter)
        let isTOSCA = TOSCATemplate.isTemplate(sources.first?.text.parts(between: "\n") ?? [])
        let outline: Outline
        do throws(DocumentProblems) {
            let topology = try Self.read(sources, isTOSCA: isTOSCA, draft: draft, reader: reader)
            guard draft.problems.isEmpty else { throw DocumentProblems(draft.problems) }
            let name = templateName(of: sources.first?.name ?? "")
            outline = ClusterOutline(topology: topology, cloud: cloud, draft: draft).outline(named: name)
            guard draft.problems.isEmpty else { throw DocumentProblems(draft.problems) }
            _ = try ClusterFile(outline.example, folder: "/")
        } catch { throw Failure(error.problems) }
        var lines = ["# Converted from \(isTOSCA ? "TOSCA" : "RADL")."]
        var seen: Set<String> = []
        var differences: [Difference] = []
        for remark in draft.remarks.sorted(by: { $0.sortKey < $1.sortKey }) {
            let (index, line) = remark.line.quotientAndRemainder(dividingBy: Self.linesPerSource)
            let text = (line == 0 ? "" : "\(sources[index].name):\(line): ") + remark.text
            if seen.insert(text).inserted { lines.append("# " + ForeignJob.escaped(text)) }
            if let next = remark.difference, !differences.contains(next) { differences.append(next) }
        }
        text = (lines + outline.lines).joined(separator: "\n") + "\n"
        blankCount = outline.blankCount
        self.differences = differences
    }

    private static func read(
        _ sources: [Source],
        isTOSCA: Bool,
        draft: Draft,
        reader: ForeignJob.Reader
    ) throws(DocumentProblems) -> Topology {
        var documents: [DocumentNode] = []
        var parsed: [RADL] = []
        for (index, source) in sources.enumerated() {
            func moved(_ place: SourcePosition) -> SourcePosition {
                SourcePosition(line: index * linesPerSource + place.line, column: place.column)
            }
            func failure(_ message: String) -> DocumentProblems {
                DocumentProblems([DocumentProblem(position: moved(.wholeFile), path: "", message: message)])
            }
            guard source.text.utf8.count <= byteLimit else { throw failure("the file is over 1 MiB; shorten it") }
            guard isTemplate(source.text) else {
                throw failure("this is neither TOSCA, which has a line with tosca_definitions_version, nor RADL")
            }
            guard TOSCATemplate.isTemplate(source.text.parts(between: "\n")) == isTOSCA else {
                throw failure("TOSCA and RADL cannot be merged; convert them separately")
            }
            if isTOSCA {
                do { documents.append(try reader(source.text).moving(moved)) } catch {
                    throw DocumentProblems(
                        error.problems.map { .init(position: moved($0.position), path: $0.path, message: $0.message) }
                    )
                }
            } else {
                let firstLine = index * linesPerSource + 1
                do { parsed.append(try RADL(source.text, firstLine: firstLine, inputs: draft.submitter.inputs)) } catch
                {
                    throw DocumentProblems([error])
                }
            }
        }
        if isTOSCA { return TOSCAMachines.read(TOSCATemplate(documents, draft: draft, reader: reader)) }
        draft.refuseInputs(except: parsed.flatMap(\.inputNames))
        let fileNames = sources.compactMap { $0.name.parts(between: "/").last }
        return RADLMachines.read(parsed.flatMap(\.statements), fileNames: fileNames, draft: draft)
    }
}
