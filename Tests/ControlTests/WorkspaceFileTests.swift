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
    func `A shipped template gets its user's home and datasets`(name: String) throws {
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

    private func resources(_ line: String, _ size: WorkspaceFile.Size) throws -> JobSpecification.Resources {
        let text = "workspace: lab\nimage: lab\nport: 80\n" + line
        return try WorkspaceFile(YAMLDocument.read(Array(text.utf8)))
            .specification(named: "study", size: size, now: .epoch).resources
    }

    @Test func `A user's size replaces only the resources that it names`() throws {
        let template = "resources: {cpus: 1, memory: 2GiB, gpus: {model: A100}}"
        let larger = try resources(template, WorkspaceFile.Size(cpus: VCPUCount(4.0), gpus: 2))
        #expect(larger.cpus.rawValue == 4)
        #expect(larger.memory == ByteCount.gibibytes(2))
        #expect(larger.gpus == 2)
        #expect(larger.gpuKind?.model == "A100")
        #expect(try resources(template, WorkspaceFile.Size(gpus: 0)).gpus == 0)
        #expect(try resources("", WorkspaceFile.Size(memory: .gibibytes(8))).memory == ByteCount.gibibytes(8))
    }

    @Test(arguments: [0, -1, 5000, Double.infinity, Double.nan])
    func `An impossible size is refused`(cpus: Double) {
        #expect(throws: DocumentProblems.self) { try resources("", WorkspaceFile.Size(cpus: VCPUCount(cpus))) }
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
