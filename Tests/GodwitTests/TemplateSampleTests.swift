import ClusterFile
import ClusterModel
import Foundation
import Testing
import YAML

@testable import godwit

/// Public templates, as checkouts in the folder `GODWIT_TEMPLATE_SAMPLES`.
///
/// They are github.com/grycap/tosca at commit 2240f6c, github.com/indigo-dc/tosca-templates at 8d392a4, and
/// github.com/grycap/ec3 at c166be7.
@Suite(
    .enabled(if: ProcessInfo.processInfo.environment["GODWIT_TEMPLATE_SAMPLES"] != nil, "needs GODWIT_TEMPLATE_SAMPLES")
)
struct TemplateSampleTests {
    private let root = ProcessInfo.processInfo.environment["GODWIT_TEMPLATE_SAMPLES"] ?? ""

    private func files(in folder: String, endingIn endings: String...) throws -> [(path: String, text: String)] {
        try FileManager.default.subpathsOfDirectory(atPath: "\(root)/\(folder)").sorted()
            .filter { name in !name.hasPrefix(".") && endings.contains { name.hasSuffix($0) } }
            .map { "\(root)/\(folder)/\($0)" }.map { ($0, try String(contentsOfFile: $0, encoding: .utf8)) }
    }

    private func entries(_ node: DocumentNode?, at path: String...) -> [String: DocumentNode] {
        func pairs(_ node: DocumentNode?) -> [String: DocumentNode] {
            guard case .mapping(let pairs)? = node?.content else { return [:] }
            return Dictionary(uniqueKeysWithValues: pairs.map { ($0.key.text, $0.value) })
        }
        return pairs(path.reduce(node) { pairs($0)[$1] })
    }

    private func type(of node: DocumentNode) -> String {
        guard case .scalar(let text, _)? = entries(node)["type"]?.content else { return "" }
        return text
    }

    @Test func toscaTemplatesConvertAndNameTheirSoftware() async throws {
        var clusterCount = 0
        var containerCount = 0
        for (path, text) in try files(in: "tosca/templates", endingIn: "ml")
            + files(in: "tosca-templates", endingIn: ".yml", ".yaml")
        {
            let document = try YAMLDocument.read(Array(text.utf8))
            let nodes = entries(document, at: "topology_template", "node_templates").mapValues(type)
            if nodes.values.contains(where: { $0.hasSuffix(".Marathon") || $0.hasSuffix(".Chronos") }) {
                let examples = ["scalar-unit.size": "1 GB", "float": "1", "integer": "1"]
                let inputs = entries(document, at: "topology_template", "inputs").filter {
                    entries($1)["default"] == nil
                }
                .map { "--input=\($0)=\(examples[type(of: $1)] ?? "x")" }
                let flags = nodes.values.contains { $0.hasSuffix(".Marathon") } ? ["--service"] : []
                let run = await execute(["job", "convert", path] + flags + inputs)
                #expect(run.status == .success, "\(path): \(run.diagnostics)")
                containerCount += 1
            }
            var paths = [path]
            if case .sequence(let parents)? = entries(document, at: "metadata")["parents"]?.content {
                guard case .scalar(let parent, _)? = parents.first?.content else { continue }
                paths.append("\(root)/tosca/templates/\(parent)")
            } else if !nodes.values.contains(where: { $0.hasSuffix(".Compute") }) {
                continue
            }
            let run = await execute(["cluster", "convert", "--cloud", "openstack"] + paths)
            // It takes its parent's number of MiB for a size, which needs a unit.
            guard !path.hasSuffix("/glusterfs.yml") else {
                #expect(run.diagnostics.contains("expected a size such as 4 GiB, found '1024'"))
                continue
            }
            #expect(run.status == .success, "\(path): \(run.diagnostics)")
            guard run.status == .success else { continue }
            _ = try TemplateTests.completed(run.output)
            for (name, type) in nodes
            where type.contains("LRMS") || type.contains("Application") || type.contains("Helm") {
                #expect(run.output.contains("differs (software): \(name): "), "\(path): \(name)")
            }
            clusterCount += 1
        }
        #expect(clusterCount == 113)
        #expect(containerCount == 18)
    }

    @Test func everyTemplateOfEC3MergesWithAnImage() async throws {
        let templates = try files(in: "ec3/templates", endingIn: ".radl")
        #expect(templates.count == 63)
        for (path, _) in templates {
            let image = "\(root)/ec3/templates/ubuntu-ec2.radl"
            let run = await execute("cluster", "convert", "--cloud", "ec2", path, image)
            #expect(run.status == .success, "\(path): \(run.diagnostics)")
            guard run.status == .success else { continue }
            let file = try TemplateTests.completed(run.output)
            #expect(file.firstNode.name.rawValue == "front", "\(path)")
            #expect(file.classes.first { $0.name == "wn" }?.maximum == 10, "\(path)")
        }
    }
}
