import ForeignJobs
import JobFile
import JobModel
import Testing
import YAML

/// Applications of other systems become stacks; each test reads the printed text as an agent would.
struct ForeignStackTests {
    private struct Converted {
        let stack: StackFile
        let differences: [Difference]

        func job(_ name: String) throws -> JobSpecification {
            try #require(stack.members.first { $0.name == name }).specification
        }

        func after(_ name: String) -> [String]? { stack.members.first { $0.name == name }?.after }
    }

    /// Converts a file in the folder /home/ada/shop, whose `files` have paths relative to it.
    private func convert(
        _ text: String,
        files: [String: String] = [:],
        _ change: (inout Submitter) -> Void = { _ in }
    ) throws -> Converted {
        let folder = "/home/ada/shop"
        let contents = Dictionary(uniqueKeysWithValues: files.map { (absolute($0.key, from: folder), $0.value) })
        func names(in path: String) -> [String] {
            contents.keys.filter { $0.hasPrefix(path + "/") }.map { String($0.dropFirst(path.count + 1)) }
        }
        var submitter = Submitter()
        submitter.fileFolder = folder
        submitter.environment = { ["HOME": "/home/ada", "SHELL_WINS": "shell"][$0] }
        submitter.readFile = { contents[$0].map { Array($0.utf8) } }
        submitter.files.names = names
        submitter.files.isFolder = { !names(in: $0).isEmpty }
        submitter.files.modificationStamp = { contents[$0] == nil && names(in: $0).isEmpty ? nil : "0.0" }
        change(&submitter)
        func read(_ text: String) throws(DocumentProblems) -> DocumentNode { try YAMLDocument.read(Array(text.utf8)) }
        let jobs = try #require(try ForeignJob.services(text: text, by: submitter, reader: read))
        let stack = try #require(try StackFile(read(jobs.text), folder: folder, now: .epoch))
        return Converted(stack: stack, differences: jobs.differences(beyond: []))
    }

    private func compose(_ services: String...) -> String {
        "services:\n" + services.map { "  \($0)\n" }.joined()
    }

    private func variables(of job: JobSpecification) -> [String: String] {
        Dictionary(uniqueKeysWithValues: job.environment.map { ($0.name, $0.value) })
    }

    // MARK: Compose

    @Test func aServiceThatOthersAwaitToCompleteIsAStep() throws {
        let result = try convert(
            "x-app: &app {image: app, volumes: ['static:/static']}\n"
                + compose(
                    "web: {<<: *app, expose: [80], depends_on: {migrate: {condition: service_completed_successfully}}}",
                    "migrate: {<<: *app, command: migrate, depends_on: [db]}",
                    "db: {image: pg, container_name: Main_DB, volumes: ['pg_data:/data']}",
                    "debug: {image: app, profiles: [tools]}"
                )
        )
        #expect(result.differences == [])
        #expect(result.stack.members.map(\.specification.name) == ["shop-db", "shop-migrate", "shop-web"])
        #expect(try result.job("migrate").service == nil)
        #expect(result.after("web") == ["migrate"])
        #expect(result.after("migrate") == ["db"])
        #expect(try result.job("db").service?.aliases == ["main_db"])
        #expect(Set(result.stack.volumes.map(\.name)) == ["shop-pg-data", "shop-static"])
        #expect(try result.job("db").unsharedVolumes.map(\.isFilledFromImage) == [true])
        // The step writes the volume too, but two instances still must not.
        #expect(try result.job("web").volumes.map(\.isShared) == [true])
        #expect(try result.job("web").service?.update.surge == 0)
    }

    @Test(arguments: [
        ("command: load", false), ("restart: 'no'", false), ("restart: 'on-failure:3'", false),
        ("deploy: {restart_policy: {condition: none}}", false), ("restart: always", true),
        ("restart: unless-stopped", true), ("deploy: {restart_policy: {delay: 1s}}", true),
        ("deploy: {mode: global}", true),
    ])
    func onlyTheRestartPolicyRepeatsAServiceThatHasSucceeded(keys: String, repeats: Bool) throws {
        let result = try convert(compose("a: {image: a, \(keys)}"))
        #expect(try result.job("a").service?.restartsOnlyOnFailure == !repeats)
        #expect(result.differences == [])
    }

    @Test func aVolumeThatIsMissingAmongTheDeclaredOnesIsRefused() {
        let file = compose("a: {image: a, volumes: ['pg:/a', 'pgg:/b']}") + "volumes:\n  pg:\n"
        let error = #expect(throws: DocumentProblems.self) { try convert(file) }
        #expect(error?.problems.map { $0.message.contains("no 'pgg'") } == [true])
    }

    @Test func anUnknownRestartPolicyIsRefused() {
        let error = #expect(throws: DocumentProblems.self) { try convert(compose("a: {image: a, restart: Always}")) }
        #expect(error?.problems.first?.message.hasPrefix("expected always, unless-stopped") == true)
    }

    @Test(arguments: ["deploy: {replicas: 2}, volumes: [/a]", "deploy: {mode: global}, restart: 'no'"])
    func aServiceThatMustBeRepeatedDiffers(keys: String) throws {
        #expect(try convert(compose("a: {image: a, \(keys)}")).differences == [.service])
    }

    @Test func aSecondNameGivesOtherServicesAndVolumes() throws {
        let file = "name: lims\n" + compose("db: {image: a, environment: [P=$COMPOSE_PROJECT_NAME], volumes: ['d:/d']}")
        for (given, name) in [(nil, "lims"), ("test", "test")] {
            let job = try convert(file) { $0.stackName = given }.job("db")
            #expect(job.name == "\(name)-db")
            #expect(job.volumes.map(\.name) == ["\(name)-d"])
            #expect(job.project == "compose/\(name)")
            #expect(variables(of: job) == ["P": name])
        }
    }

    @Test func theFirstVersionOfTheFormatIsRead() throws {
        let result = try convert("web: {image: a, links: ['db:store']}\ndb: {image: b}\n")
        #expect(result.after("web") == ["db"])
        #expect(try result.job("db").service?.aliases == ["store"])
    }

    @Test func variablesComeFromFiles() throws {
        let beside = """
            # a comment
            export A=one # not this
            B = "two\\n${A} \\$A"
            C: '$A
            three'
            SHELL_WINS=file
            EMPTY=

            """
        let service = """
            a: {image: a, env_file: a.env, environment: [A, B, C, SHELL_WINS, 'D=${EMPTY:-${NONE:-$A}}', 'E=${A:+${A}}${EMPTY-x}']}
            """
        let result = try convert(compose(service), files: [".env": beside, "a.env": "F: ${A}$$\nG=$F#\nA=lost\n"])
        let expected = [
            "A": "one", "B": "two\none $A", "C": "$A\nthree", "SHELL_WINS": "shell", "D": "one", "E": "one",
            "F": "one$",
            "G": "one$#",
        ]
        #expect(try variables(of: result.job("a")) == expected)
        #expect(result.differences == [])
    }

    @Test(arguments: ["A='hush", "A hush", "A=${hush", "A='a' hush"])
    func aBadLineIsRefusedWithoutItsValue(line: String) {
        let error = #expect(throws: DocumentProblems.self) {
            try convert(compose("a: {image: a}"), files: [".env": line])
        }
        #expect(error?.description.contains(".env") == true)
        #expect(error?.description.contains("hush") == false)
    }

    // MARK: Mounts

    @Test func localPathsBecomeUploadsAndVolumes() throws {
        let mounts = "['./conf:/etc/a:ro', './app:/app', /app/modules, './a.ini:/app/a.ini', '~/saves:/saves']"
        let result = try convert(
            compose("web: {image: a, volumes: \(mounts)}", "proxy: {image: b, volumes: ['./app:/www:ro']}"),
            files: ["conf/a": "a", "app/main": "b", "a.ini": "c"]
        )
        let web = try result.job("web")
        let inputs = web.files.inputs
        #expect(result.differences == [])
        #expect(web.mounts == [], "a mount would take root away from the container")
        #expect(inputs.filter { $0.isReadOnly }.map(\.target) == ["/etc/a", "/app/a.ini"])
        #expect(inputs.filter { $0.goesIntoVolume }.map(\.target) == ["/app"])
        #expect(Set(web.volumes.map(\.name)) == ["shop-dir-app", "shop-web-app-modules", "shop-home-dir-saves"])
        #expect(try result.job("proxy").volumes.map(\.name) == ["shop-dir-app"])
        #expect(result.after("proxy") == ["web"])
    }

    @Test(arguments: [
        ("./empty.json:/a", Difference.volumes), ("./a.log:/a", .volumes), ("./none:/a:ro", .files),
        ("../.ssh:/a:ro", .files), ("~/.ssh:/a", .files), ("./link/key:/a:ro", .files), ("./n.conf:/a:ro", .network),
        ("/var/run/docker.sock:/a", .privileges), ("unwritten:/a:ro", .volumes), ("nfs:/a", .volumes),
        (".:/a', './link:/b:ro", .volumes),
    ])
    func aMountThatCannotBeMatchedDiffers(mount: String, expected: Difference) throws {
        let files = [
            "empty.json": "", "a.log": "a", "../.ssh/key": "a", "link/key": "a", "n.conf": "resolver 127.0.0.11;",
        ]
        let file =
            compose("a: {image: a, volumes: ['\(mount)']}")
            + "volumes: {unwritten: {}, nfs: {driver_opts: {type: nfs}}}\n"
        let result = try convert(file, files: files) { submitter in
            submitter.files.link = { $0 == "/home/ada/shop/link" ? ("../.ssh", "/home/ada/.ssh") : nil }
        }
        #expect(result.differences.contains(expected))
    }

    @Test(arguments: [
        ("tmpfs: /data", false), ("volumes: ['d:/data']", false), ("volumes: [/data/db]", false),
        ("volumes: ['/srv/db:/data/db']", false), ("volumes: ['d:/data/db/part', 'e:/data/d']", true),
        ("expose: [1]", true),
    ])
    func anImagesVolumeWithoutAMountNeedsAVolume(keys: String, needsOne: Bool) throws {
        let job = try convert(compose("db: {image: a, \(keys)}")).job("db")
        #expect(job.unkeptFolders(among: ["/data/db/", "/data/db/inner", "/tmp"]) == (needsOne ? ["/data/db"] : []))
    }

    @Test func onlyAMissingVolumeOfTheProjectGetsAQuota() throws {
        let file =
            compose("a: {image: a, volumes: ['new:/a', 'old:/b', 'own:/c']}")
            + "volumes: {old: {}, own: {external: true}, new: {name: shop_new}}\n"
        let result = try convert(file) { $0.volumeNames = ["shop-old"] }
        #expect(result.stack.volumes.map(\.quota) == [.gibibytes(10), nil])
        #expect(try result.job("a").volumes.map(\.name) == ["shop-new", "shop-old", "own"])
    }

    // MARK: Kubernetes

    private func manifest(_ kind: String, spec: String = "", pod: String, beside others: String...) -> String {
        let workload = """
            apiVersion: apps/v1
            kind: \(kind)
            metadata: {name: db, namespace: lab}
            spec: {\(spec) template: {metadata: {labels: {a: b}}, spec: {\(pod)}}}

            """
        return workload + others.map { "---\n{apiVersion: v1, \($0)}\n" }.joined()
    }

    @Test func aPodKeepsItsContainers() throws {
        let mount = "volumeMounts: [{name: w, mountPath: /w}]"
        func limited(_ size: String) -> String { "resources: {limits: {memory: \(size)}}" }
        let pod = """
            volumes: [{name: w, emptyDir: {}}], initContainers: [{name: mesh, image: m, restartPolicy: Always, \
            \(limited("64Mi"))}, {name: fill, image: f, env: [{name: A, value: b}], \(mount), \(limited("100Mi"))}], \
            containers: [{name: app, image: a, \(mount), \(limited("128Mi"))}, {name: main, image: s, \
            ports: [{name: web, containerPort: 81}], \(limited("64Mi"))}]
            """
        let services = ["front", "other"].map {
            "kind: Service, metadata: {name: \($0)}, spec: {selector: {a: b}, ports: [{port: 80, targetPort: web}]}"
        }
        let result = try convert(manifest("Deployment", pod: pod, beside: services[0], services[1]))
        let job = try result.job("front")
        #expect(result.differences == [])
        #expect(job.name == "lab-front")
        #expect(job.service?.aliases == ["other"])
        #expect(job.service?.port == 81)
        #expect(job.extraContainers.map(\.name) == ["fill", "mesh", "main-2"])
        #expect(job.extraContainers.map(\.role) == [.initial, .earlySidecar, .sidecar])
        #expect(job.extraContainers.map(\.environment.count) == [1, 0, 0])
        #expect(job.environment == [])
        #expect(job.sharedFolders.map(\.name) == ["w", "w"])
        #expect(job.resources.memory == .mebibytes(256))
    }

    @Test(arguments: [
        ("livenessProbe: {tcpSocket: {port: 1}}", Difference.health), ("colour: red", .unknown),
        ("securityContext: {capabilities: {add: [NET_ADMIN]}}", .privileges),
        ("resources: {limits: {memory: 1Gi}}", .limits), ("env: [{name: A, value: b}], args: ['$(A)']", .secrets),
    ])
    func whatASidecarCannotHaveDiffers(keys: String, expected: Difference) throws {
        let pod = "containers: [{name: a, image: a}, {name: b, image: b, \(keys)}]"
        #expect(try convert(manifest("Deployment", pod: pod)).differences == [expected])
    }

    @Test(arguments: [1, 3]) func aStatefulSetGivesEachInstanceAVolume(replicas: Int) throws {
        let spec = """
            replicas: \(replicas), serviceName: db, volumeClaimTemplates: [{metadata: {name: data}, \
            spec: {resources: {requests: {storage: 2Gi}}}}],
            """
        let pod = "containers: [{name: a, image: a, volumeMounts: [{name: data, mountPath: /data}]}]"
        let result = try convert(manifest("StatefulSet", spec: spec, pod: pod))
        #expect(try result.job("db").instanceVolumes.map(\.perInstance?.size) == [.gibibytes(2)])
        #expect(result.differences == (replicas > 1 ? [.network] : []))
    }

    @Test(arguments: [
        ("name: data}, spec: {resources: {requests: {storage: 2Gi}}}", true), ("name: other}", false),
        ("name: data}, spec: {volumeName: old}", false),
    ])
    func onlyANewClaimOfTheFileIsCreated(claim: String, isCreated: Bool) throws {
        let pod = """
            volumes: [{name: v, persistentVolumeClaim: {claimName: data}}], \
            containers: [{name: a, image: a, volumeMounts: [{name: v, mountPath: /data}]}]
            """
        let result = try convert(
            manifest("Deployment", pod: pod, beside: "kind: PersistentVolumeClaim, metadata: {" + claim)
        )
        #expect(try result.job("db").volumes.map(\.name) == ["lab-data"])
        #expect(result.stack.volumes.map(\.quota) == (isCreated ? [.gibibytes(2)] : []))
    }

    @Test func aJobUsesTheVolumeOfItsNamespace() throws {
        let file = ForeignJobTests.kubernetes(
            pod: "volumes: [{name: v, persistentVolumeClaim: {claimName: data}}],",
            "volumeMounts: [{name: v, mountPath: /a}]"
        )
        var submitter = Submitter()
        submitter.volumeNames = ["data", "default-data"]
        func read(_ text: String) throws(DocumentProblems) -> DocumentNode { try YAMLDocument.read(Array(text.utf8)) }
        let job = try #require(try ForeignJob(text: file, by: submitter, reader: read))
        #expect(job.text(named: "a").contains("{name: default-data, to: /a}"))
        #expect(job.differences(beyond: []) == [])
    }

    // MARK: Marathon

    @Test func theAppsOfAGroupInheritItsDependencies() throws {
        let app = #""container": {"docker": {"image": "a"}}"#
        let result = try convert(
            """
            {"id": "/shop", "groups": [
              {"id": "front", "dependencies": ["/shop/data"],
               "apps": [{"id": "web", "dependencies": ["api"], \(app)}, {"id": "/shop/front/api", \(app)}]},
              {"id": "data", "apps": [{"id": "db", \(app)}, {"id": "cache", \(app)}]}]}
            """
        )
        #expect(result.differences == [])
        #expect(result.after("front-web") == ["data-db", "data-cache", "front-api"])
        #expect(try result.job("data-db").name == "shop-data-db")
        #expect(try result.job("data-db").project == "marathon/shop/data/db")
    }
}
