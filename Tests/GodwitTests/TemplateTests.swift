import ClusterFile
import ClusterModel
import ForeignJobs
import Testing
import YAML

@testable import godwit

/// TOSCA and RADL templates become cluster files; each test reads the printed file as `cluster create` would.
struct TemplateTests {
    static let tosca = """
        tosca_definitions_version: tosca_simple_yaml_1_0
        topology_template:
          inputs:
            workers: {type: integer, default: 3}
            memory: {type: integer, default: 8}
            password: {type: string}
          node_templates:
            pool:
              type: tosca.nodes.indigo.Compute
              capabilities:
                scalable: {properties: {count: {get_input: workers}}}
                host:
                  properties:
                    num_cpus: {get_property: [head_node, host, num_cpus]}
                    mem_size: {concat: [{get_input: memory}, " GIB"]}
                    num_gpus: 1
                    instance_type: ""
            head_node:
              type: tosca.nodes.Compute
              capabilities:
                host: {properties: {num_cpus: 4, instance_type: m7i.large, disk_size: 30 GiB}}
                os: {properties: {type: linux, distribution: debian, image: "aws://eu-west-3/ami-0abc"}}
                endpoint:
                  properties:
                    network_name: PUBLIC
                    ports: {ssh: {source: 22, remote_cidr: 192.0.2.0/24}, shop: {source: 8443}}
            inside: {type: tosca.nodes.network.Network, properties: {cidr: 10.9.0.0/24}}
            unused_disk: {type: tosca.nodes.BlockStorage, properties: {size: 0 GB}}
            controller:
              type: tosca.nodes.indigo.LRMS.FrontEnd.Slurm
              properties: {password: {get_input: password}}
              requirements: [{host: head_node}]
            daemon:
              type: tosca.nodes.indigo.LRMS.WorkerNode.Slurm
              requirements: [{host: {node: pool}}]
        """

    private static let elastic = """
        tosca_definitions_version: tosca_simple_yaml_1_0
        metadata: {parents: [base.yml]}
        topology_template:
          node_templates:
            daemon:
              type: tosca.nodes.indigo.LRMS.WorkerNode.Slurm
              capabilities: {wn: {properties: {min_instances: 1, max_instances: 12}}}
              requirements: [{host: pool}]
            scaler:
              type: tosca.nodes.ec3.ElasticCluster
              properties: {config_options: [{section: scheduling, option: IDLE_TIME, value: '600'}]}
              requirements: [{wn: daemon}, {host: head_node}]
        """

    static let radl = """
        # Two clouds.
        network outside (outbound = 'yes' and outports = '198.51.100.0/24-22/tcp,9000:9010/udp')
        network inside ()
        system front (
          cpu.count >= 2 and memory.size >= 4 G and
          net_interface.0.connection = 'inside' and net_interface.1.connection = 'outside' and
          disk.0.image.url = 'ost://cloud.example.org:5000/0f3c' and
          disk.0.os.credentials.password = 'hunter\\'2'
        )
        system wn (
          cpu.count>=8 and memory.size>=16g and ec3_max_instances = 4 and ec3_node_keywords = 'ssd=1' and
          disk.0.applications contains (name = 'blast' and version = '2')
        )
        system burst (
          ec3_inherit_from = system wn and ec3_max_instances = 30 and instance_type = 'c7i.2xlarge' and
          disk.0.image.url = 'aws://eu-west-3/ami-0abc' and spot = 'yes' and price = 0.2
        )
        configure front (
        @begin
          - shell: echo "it's ) # not RADL"
        @end
        )
        deploy front 1
        """

    private struct Converted {
        let text: String
        let differences: [Difference]
        let file: ClusterFile
    }

    static func read(_ text: String) throws(DocumentProblems) -> DocumentNode {
        try YAMLDocument.read(Array(text.utf8))
    }

    /// Fills in the blanks of a printed file, and reads it.
    static func completed(_ text: String) throws -> ClusterFile {
        let values = ["cpus": "2", "memory": "2GiB", "maximum": "1000"]
        let filled = text.replacing(/(\w+): ""  # fill in: .*/) { "\($0.1): \(values[String($0.1)] ?? "filled")" }
        return try ClusterFile(read(filled), folder: "/home/ada")
    }

    private func cluster(
        _ texts: [String],
        _ inputs: [String: String],
        _ cloud: TemplateCloud?
    ) throws -> ForeignCluster {
        let sources = texts.enumerated().map { ForeignCluster.Source(name: "dir/Lab_\($0).txt", text: $1) }
        return try ForeignCluster(sources, inputs: inputs, cloud: cloud, reader: Self.read)
    }

    private func convert(
        _ texts: String...,
        inputs: [String: String] = [:],
        cloud: TemplateCloud? = nil
    ) throws -> Converted {
        let result = try cluster(texts, inputs, cloud)
        return Converted(text: result.text, differences: result.differences, file: try Self.completed(result.text))
    }

    /// The errors, each after the number of its source and line.
    private func refusal(_ texts: String..., inputs: [String: String] = [:]) throws -> String {
        let failure = try #require(throws: ForeignCluster.Failure.self) { try cluster(texts, inputs, nil) }
        return failure.problems.map { "\(failure.source):\($0.position.line): \($0.message)" }.joined(separator: "\n")
    }

    // MARK: TOSCA

    @Test func theFrontEndIsANodeAndWorkersAreAClass() throws {
        let result = try convert(Self.tosca, inputs: ["workers": "5"])
        #expect(result.file.name.rawValue == "lab-0")
        #expect(result.file.nodes.map(\.name.rawValue) == ["head-node"])
        #expect(result.file.firstNode.options == ["image": "ami-0abc", "type": "m7i.large", "disk": "30GiB"])
        let cloud = try #require(result.file.sites.first?.cloud)
        #expect(cloud.provider.jsonText == #"{"kind":"ec2","region":"eu-west-3","credentials":"filled"}"#)
        #expect(cloud.network == "10.9.0.0/24")
        #expect(cloud.allowed == ["192.0.2.0/24"])
        let pool = try #require(result.file.classes.first)
        #expect([pool.minimum, pool.maximum] == [5, 5])
        #expect(Set(pool.arguments).isSuperset(of: ["--cpus=4", "--memory=8GiB", "--gpus=1"]))
        #expect(result.text.contains("with at least 4 vCPUs, 8GiB, 1 GPU\n"))
        #expect(result.differences == [.software, .ports])
        #expect(result.text.contains("# dir/Lab_0.txt:29: differs (software): controller: "))
    }

    @Test(arguments: TemplateCloud.allCases) func everyBlankIsRefusedOnce(cloud: TemplateCloud) throws {
        let result = try cluster([Self.tosca], [:], cloud)
        let document = try Self.read(result.text)
        let error = try #require(throws: DocumentProblems.self) { try ClusterFile(document, folder: "/") }
        let blanks = result.text.split(separator: "\n").enumerated().filter { $1.contains("# fill in:") }
        #expect(error.problems.map(\.position.line).sorted() == blanks.map { $0.offset + 1 })
        #expect(result.blankCount == blanks.count)
    }

    @Test func aChildMakesItsParentElasticInEitherOrder() throws {
        for result in [try convert(Self.tosca, Self.elastic), try convert(Self.elastic, Self.tosca)] {
            let pool = try #require(result.file.classes.first)
            #expect([pool.minimum, pool.maximum] == [1, 12])
            #expect(result.text.contains("idle: 10m\n"))
        }
        #expect(try refusal(Self.elastic).contains("base.yml; name that file too"))
    }

    @Test(arguments: [
        ("network_name: PUBLIC", "network_name: PRIVATE", Difference.access),
        ("size: 0 GB", "size: 1 TB", .volumes), ("num_gpus: 1", "num_tpus: 1", .unknown),
        ("num_gpus: 1", "num_gpus: {get_attribute: [SELF, gpus]}", .limits),
        ("  node_templates:", "  policies: [{near: {type: tosca.policies.Placement}}]\n  node_templates:", .placement),
        ("    inside:", "    other: {type: tosca.nodes.network.Network}\n    inside:", .network),
    ])
    func whatIsNotConvertedIsADifference(old: String, new: String, difference: Difference) throws {
        #expect(try convert(Self.tosca.replacing(old, with: new)).differences.contains(difference))
    }

    @Test(arguments: [
        ("integer, default: 3", "integer", "0:11: the input 'workers' has no value; add --input workers=VALUE"),
        ("30 GiB", "30 furlongs", "0:21: expected a size"),
        ("192.0.2.0/24", "campus", "0:26: expected an IPv4 network"),
        ("{node: pool}", "{node: poll}", "0:35: there is no node 'poll'"),
        ("aws://eu-west-3/ami-0abc", "debian-12", "add --cloud"), ("default: 3", "default: 5000", "at most 1000"),
    ])
    func aMistakeIsRefusedAtItsLine(old: String, new: String, message: String) throws {
        #expect(try refusal(Self.tosca.replacing(old, with: new)).contains(message))
    }

    @Test func aMistypedInputIsRefused() throws {
        #expect(try refusal(Self.tosca, inputs: ["worker": "1"]).contains("did you mean 'workers'?"))
    }

    @Test func propertiesThatContainEachOtherAreBounded() throws {
        let calls = Array(repeating: "{get_property: [SELF, a]}", count: 30).joined(separator: ", ")
        let text = Self.tosca + "\n    loop: {type: x, properties: {a: {concat: [\(calls)]}}}"
        #expect(try refusal(text).contains("expand to more than 4 MiB"))
    }

    @Test func aNameCannotAddKeys() throws {
        let result = try convert(Self.tosca + "\n    \"x\\nadmin: eve\\n#\": {type: \"y\\nadmin: eve\\n#\"}")
        #expect(result.file.administrator.rawValue == "admin")
    }

    @Test(arguments: [TemplateCloud.openstack, .azure, .gcp, .opennebula])
    func anotherCloudGetsNeitherImageNorType(cloud: TemplateCloud) throws {
        let result = try convert(Self.tosca, cloud: cloud)
        #expect(result.file.sites.map(\.name.rawValue) == [cloud.rawValue])
        #expect(result.file.firstNode.options["image"] == "filled")
        #expect(!result.file.firstNode.options.values.contains("m7i.large"))
        #expect(result.differences.contains(.placement))
    }

    // MARK: RADL

    @Test func eachCloudIsASite() throws {
        let result = try convert(Self.radl)
        #expect(result.file.sites.map(\.name.rawValue) == ["openstack", "ec2"])
        #expect(result.file.firstNode.options == ["image": "0f3c", "flavor": "filled"])
        #expect(result.file.sites.first?.cloud?.allowed == ["198.51.100.0/24"])
        #expect(
            result.file.classes.map { "\($0.name) \($0.role) \($0.maximum)" } == [
                "wn worker 4", "burst worker 30", "ec2-gateway gateway 1",
            ]
        )
        let burst = try #require(result.file.classes.dropFirst().first)
        #expect(burst.options == ["image": "ami-0abc", "type": "c7i.2xlarge", "spot": "true", "spotPrice": "0.2"])
        #expect(burst.labels == ["ssd": "1"])
        #expect(burst.arguments.contains("--memory=16GiB"))
        #expect(result.differences == [.ports, .software])
        #expect(!result.text.contains("hunter"))
    }

    @Test func filesAreMergedAndTheHighestLowerBoundHolds() throws {
        let more =
            "include a (template = 'nfs')\nsystem wn (cpu.count >= 2 and memory.size >= 32768M and ec3_max_instances = -1)"
        let result = try convert(Self.radl, more)
        let workers = try #require(result.file.classes.first)
        #expect(Set(workers.arguments).isSuperset(of: ["--cpus=8", "--memory=32GiB"]))
        #expect(result.text.contains(#"maximum: ""  # fill in"#))
        #expect(result.text.contains("# dir/Lab_1.txt:1: differs (documents): include a: nfs.radl"))
    }

    @Test func withoutEC3EverySystemHasItsDeployedCount() throws {
        let text =
            "system db (cpu.count = 2)\nsystem wn (cpu.count = @input.cpus@)\nsystem spare ()\ndeploy db 2\ndeploy wn 3"
        let result = try convert(text, inputs: ["cpus": "6"], cloud: .gcp)
        #expect(result.file.nodes.map(\.name.rawValue) == ["db-1", "db-2"])
        #expect(result.file.classes.map { [$0.minimum, $0.maximum] } == [[3, 3]])
        #expect(result.text.contains("cpus: 6\n"))
        #expect(result.differences.contains(.access))
    }

    @Test(arguments: [
        ("system a (\n  x = 'open)", "1:2: the quotes are not closed"),
        ("system a (x = 1\n y = 2)", "1:2: expected 'and'"),
        ("configure a (\n@begin\n", "1:2: the recipe does not end"), ("deploy b 1", "1:1: there is no system 'b'"),
        ("system wn (ec3_inherit_from = system burst)", "does not inherit from this one"),
        ("system wn (memory.size >= 1X)", "1:1: expected a size"), ("cluster: lab", "1:0: this is neither TOSCA"),
        (TemplateTests.tosca, "1:0: TOSCA and RADL cannot be merged"),
    ])
    func aMistakeNamesItsFile(text: String, message: String) throws {
        #expect(try refusal(Self.radl, text).contains(message))
    }

    /// A damaged template is refused or gives a valid file.
    @Test func damagedTemplatesNeverGiveAnInvalidFile() throws {
        var random = SeededGenerator(seed: 73)
        var acceptedCount = 0
        for template in [Self.tosca, Self.radl] {
            for _ in 0..<30 {
                var words = template.split(separator: " ", omittingEmptySubsequences: false)
                let other = try #require(
                    (words + ["-1", "0", "1e400", "99999999999", "''"]).randomElement(using: &random)
                )
                words[Int.random(in: words.indices, using: &random)] = other
                guard let result = try? cluster([words.joined(separator: " ")], [:], .ec2) else { continue }
                _ = try Self.completed(result.text)
                acceptedCount += 1
            }
        }
        #expect(acceptedCount > 0)
    }

    // MARK: Commands

    @Test func aTemplateIsConvertedBeforeItIsPlanned() async throws {
        let folder = try TemporaryFolder()
        let path = try folder.write("lab.radl", Self.radl)
        let plan = await execute("cluster", "plan", "--offline", path)
        #expect(plan.diagnostics.contains("'godwit cluster convert FILE'"))
        let run = await execute("cluster", "convert", path)
        #expect(run.status == .success)
        #expect(try Self.completed(run.output).name.rawValue == "lab")
        #expect(run.diagnostics.hasPrefix("godwit: the cluster differs in ports, software;"))
        let broken = try folder.write("more.radl", "\nsystem wn (cpu.count = many)")
        let refused = await execute("cluster", "convert", path, broken)
        #expect(refused.output.isEmpty)
        #expect(refused.diagnostics.contains("more.radl:2:"))
    }
}
