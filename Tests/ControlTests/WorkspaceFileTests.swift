import Foundation
import JobFile
import JobModel
import Testing
import YAML

/// Templates become services.
struct WorkspaceFileTests {
    private func service(_ text: String) throws -> JobSpecification {
        try WorkspaceFile(YAMLDocument.read(Array(text.utf8))).specification(
            named: "study",
            datasets: ["scans@2"],
            now: .epoch
        )
    }

    @Test(arguments: ["jupyter", "desktop"])
    func `A shipped template gets its user's home and data sets`(name: String) throws {
        let file = URL(filePath: #filePath).appending(path: "../../../agents/workspaces/\(name).yaml").standardized
        let job = try service(String(contentsOf: file, encoding: .utf8))
        #expect(job.service?.workspace?.template == name && job.volumes.first?.target == job.workingDirectory)
        #expect(job.datasets?.first?.target == "/data/scans")
    }

    @Test(arguments: ["", "devices: [example.org/camera=0]"])
    func `It is checkpointed periodically unless it has devices`(line: String) throws {
        let job = try service("workspace: lab\nimage: lab\nport: 80\n" + line)
        let restores: Bool = job.checkpoint.recovery == .restore
        #expect(restores == line.isEmpty)
    }

    @Test(arguments: [
        "route: {tcp: 9000}", "hostNetwork: true", "instances: 2", "sleep: {clones: true}", "home: ada", "path: lab",
        "busy: []", "comand: [x]",
    ])
    func `A wrong key is reported with its line`(line: String) {
        let error = #expect(throws: DocumentProblems.self) {
            try service("workspace: lab\nimage: lab\nport: 80\n" + line)
        }
        #expect(error?.problems.map(\.position.line) == [4])
    }
}
