import ForeignJobs
import JobFile
import JobModel
import Testing

/// The Marathon and Chronos nodes of TOSCA templates.
struct TemplateContainerTests {
    private static let start = """
        tosca_definitions_version: tosca_simple_yaml_1_0
        topology_template:
          inputs: {image: {type: string}}
          node_templates:
            box:
              type: tosca.nodes.indigo.Container.Runtime.Docker
              capabilities: {host: {properties: {num_cpus: 0.5, mem_size: 256 MiB}}}

        """

    private static func node(_ name: String, _ kind: String, _ properties: String, needs: String = "") -> String {
        """
            \(name):
              type: tosca.nodes.indigo.Container.Application.Docker.\(kind)
              properties: {command: run, privileged: false, \(properties)}
              artifacts: {image: {file: {get_input: image}, type: tosca.artifacts.Deployment.Image.Container.Docker}}
              requirements: [{host: box}, \(needs)]

        """
    }

    private static var submitter: Submitter {
        var submitter = Submitter()
        submitter.fileName = "shop.yml"
        submitter.inputs = ["image": "alpine:3"]
        return submitter
    }

    private func job(_ text: String) throws -> ForeignJob {
        try #require(try ForeignJob(text: text, by: Self.submitter, reader: TemplateTests.read))
    }

    private func services(_ text: String) throws -> [ForeignJob] {
        try #require(try ForeignJob.services(text: text, by: Self.submitter, reader: TemplateTests.read))
    }

    @Test func marathonNodesAreAStackWithoutTheValuesOfSecrets() throws {
        let web = Self.node("web", "Marathon", "secrets: {TOKEN: hunter2}", needs: "{dependency: the_db}")
        let jobs = try services(Self.start + web + Self.node("the_db", "Marathon", "environment_variables: {A: ''}"))
        let stack = try #require(try StackFile(TemplateTests.read(jobs.text), folder: "/", now: .epoch))
        #expect(jobs.differences(beyond: []) == [])
        #expect(stack.members.map(\.specification.name) == ["shop-the-db", "shop-web"])
        #expect(stack.members.last?.after == ["the-db"])
        #expect(jobs.text.contains("memory: 256MiB"))
        #expect(jobs.text.contains("'godwit secret set web.TOKEN'"))
        #expect(!jobs.text.contains("hunter2"))
    }

    @Test(arguments: [("{source: 80, target: 8000}", true), ("{source: 80}", false)])
    func aPortIsPublishedOnlyWithATarget(port: String, isPublished: Bool) throws {
        let start = Self.start.replacing("num_cpus: 0.5", with: "publish_ports: [\(port)]")
        let jobs = try services(start + Self.node("web", "Marathon", ""))
        #expect(jobs.first?.has("route") == isPublished)
        #expect(jobs.differences(beyond: []) == (isPublished ? [] : [.ports]))
    }

    @Test func aChronosNodeIsAJob() throws {
        let variables = "environment_variables: {MODE: fast, KEY: {get_attribute: [space, token]}}"
        let result = try job(
            Self.start + Self.node("fit", "Chronos", "schedule: 'R/2030-01-01T00:00:00Z/PT1H', \(variables)")
        )
        let document = try TemplateTests.read(result.text(named: result.name))
        let specification = try JobSpecificationParser.parse(document, folder: "/", now: .epoch)
        #expect(result.isScheduled)
        #expect(specification.environment.first { $0.name == "MODE" }?.value == "fast")
        #expect(!specification.environment.contains { $0.name == "KEY" })
        #expect(result.differences(beyond: []) == [.variables])
    }

    @Test func linkedChronosNodesWithoutAScheduleRunOnce() throws {
        let load = Self.node("load", "Chronos", "", needs: "{parent_job: fetch}")
        let result = try job(Self.start + load + Self.node("fetch", "Chronos", "") + Self.node("web", "Marathon", ""))
        let text = result.text(named: result.name(avoiding: ["fetch"]))
        let workflow = try #require(try Workflow(TemplateTests.read(text), folder: "/", now: .epoch))
        #expect(workflow.name == "fetch-2")
        #expect(workflow.jobs.count == 2)
        #expect(text.contains("after: [fetch]"))
        #expect(!result.isScheduled)
        #expect(result.differences(beyond: []) == [.documents])
    }

    @Test func theWrongCommandNamesTheRightOne() throws {
        let error = try #require(throws: DocumentProblems.self) {
            try job(Self.start + Self.node("web", "Marathon", ""))
        }
        #expect(error.description.contains("use 'godwit service apply'"))
    }
}
