// swift-tools-version: 6.3
import PackageDescription

// The modules in their layers. A module may import only what stands above it, and only what it or its layer names.
// `Tests/TidyTests` checks that from the sources, and that the pure layers stay pure.

let argumentParser = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let http = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let lifecycle = Target.Dependency.product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let metrics = Target.Dependency.product(name: "Metrics", package: "swift-metrics")
let nio = Target.Dependency.product(name: "NIO", package: "swift-nio")
let protobuf = Target.Dependency.product(name: "SwiftProtobuf", package: "swift-protobuf")
let unixSignals = Target.Dependency.product(name: "UnixSignals", package: "swift-service-lifecycle")

/// The targets in `Sources/FOLDER`; each of them may also import what is `shared`.
func layer(_ folder: String, shared: [Target.Dependency] = [], _ targets: [Target]) -> [Target] {
    for target in targets {
        target.path = target.path ?? "Sources/\(folder)/\(target.name)"
        target.dependencies += shared
    }
    return targets
}

/// A layer without clocks, randomness or I/O.
func pureLayer(_ folder: String, shared: [Target.Dependency] = [], _ targets: [Target]) -> [Target] {
    layer(folder, shared: shared, targets)
}

func module(_ name: String, _ uses: [Target.Dependency] = [], path: String? = nil) -> Target {
    .target(name: name, dependencies: uses, path: path)
}

func program(_ name: String, _ uses: [Target.Dependency] = [], path: String? = nil, data: [String] = []) -> Target {
    .executableTarget(name: name, dependencies: uses, path: path, exclude: data)
}

func systemLibrary(_ name: String, pkgConfig: String, debian: String) -> Target {
    .systemLibrary(name: name, pkgConfig: pkgConfig, providers: [.apt([debian])])
}

/// Tests may import whatever the modules that they name depend on; `data` is read at run time.
func tests(_ name: String, _ uses: [Target.Dependency], data: [String] = []) -> Target {
    .testTarget(name: name, dependencies: uses, exclude: data)
}

let layers: [[Target]] = [
    pureLayer(
        "Model",
        [
            module("ClusterModel"),
            module("WireFormat"),
            module("JobModel", ["ClusterModel"]),
            module("JobFile", ["JobModel"]),
            module("AgentConfiguration", ["ClusterModel"]),
            module("ClusterFile", ["ClusterModel", "AgentConfiguration"]),
            module("ResourceSamples", ["ClusterModel"]),
        ]
    ),
    pureLayer(
        "State",
        shared: ["ClusterModel"],
        [
            module("StateCore"),
            module("TrustRules", ["JobModel", "StateCore"]),
            module("AccessRules", ["JobModel", "StateCore"]),
            module("NodeRules", ["StateCore"]),
            module("NetworkRules", ["StateCore"]),
            module("SiteRules", ["StateCore"]),
            module("ShareRules", ["JobModel", "StateCore"]),
            module("UserRules", ["StateCore", "ShareRules"]),
            module("MachineRules", ["StateCore"]),
            module("DataRules", ["JobModel", "StateCore"]),
            module(
                "JobRules",
                ["JobModel", "StateCore", "AccessRules", "NodeRules", "ShareRules", "UserRules", "MachineRules"]
            ),
            module(
                "ClusterState",
                [
                    "JobModel", "StateCore", "TrustRules", "AccessRules", "NodeRules", "NetworkRules", "SiteRules",
                    "ShareRules", "UserRules", "MachineRules", "DataRules", "JobRules",
                ]
            ),
        ]
    ),
    pureLayer(
        "Policies",
        shared: ["ClusterModel"],
        [
            module("QoS", ["JobModel"]),
            module("Checkpointing"),
            module("Queueing"),
            module("Elasticity", ["MachineRules", "Queueing"]),
            module("Placement", ["JobModel", "ClusterState", "QoS", "Queueing", "Elasticity"]),
            module("ServicePlanning", ["JobModel", "ClusterState", "Placement"]),
            module("FunctionPlanning", ["JobModel", "ClusterState"]),
        ]
    ),
    pureLayer(
        "Protocols",
        shared: ["ClusterModel", "WireFormat"],
        [
            module("SWIM"),
            module("Raft"),
            module("Overlay"),
        ]
    ),
    layer(
        "C",
        [
            systemLibrary("COpenSSL", pkgConfig: "openssl", debian: "libssl-dev"),
            systemLibrary("CLZ4", pkgConfig: "liblz4", debian: "liblz4-dev"),
            systemLibrary("CSQLite", pkgConfig: "sqlite3", debian: "libsqlite3-dev"),
            systemLibrary("CYAML", pkgConfig: "yaml-0.1", debian: "libyaml-dev"),
            .systemLibrary(name: "CPOSIX"),
            module("CLinux"),
            module("CFanotify"),
            module("CNVML"),
            module("CCUDA"),
            module("CCurl"),
            module("CExpat"),
            module("CShims", ["COpenSSL"]),
        ]
    ),
    layer(
        "System",
        shared: ["ClusterModel"],
        [
            module("Waiting"),
            module("LinuxSystem", ["ResourceSamples", "CLinux"]),
            module("Digests", ["COpenSSL", "LinuxSystem"]),
            module("DatasetFiles", ["CLinux", "LinuxSystem", "Digests"]),
            module("YAML", ["CYAML"]),
            module("Recipes", ["JobModel", "JobFile", "Digests", "DatasetFiles"]),
            module("Storage", ["StateCore", "CLZ4", "CSQLite"]),
            module("Tunnels", ["Overlay", "LinuxSystem", "Digests"]),
            module("FileJournal", ["Waiting", "ResourceSamples", "CLinux", "CFanotify", "LinuxSystem"]),
            module(
                "Containers",
                [
                    "JobModel", "ResourceSamples", "AccessRules", "Checkpointing", "CLinux", "LinuxSystem", "YAML",
                    "Digests", "Tunnels", "CFanotify", "FileJournal", "Waiting",
                ]
            ),
            module("ImageStore", ["Checkpointing", "COpenSSL", "CLZ4", "LinuxSystem", "Digests"]),
            module("HAProxy", ["Waiting", "LinuxSystem"]),
            module("HTTPClient", ["CCurl", "CExpat", "LinuxSystem"]),
            module("OpenID", ["COpenSSL", "Digests", "HTTPClient"]),
            module("BatchSystem", ["LinuxSystem"]),
            module("Providers", ["Waiting", "LinuxSystem", "HTTPClient", "BatchSystem"]),
            module("GPU", ["Waiting", "ResourceSamples", "CNVML", "CCUDA", "LinuxSystem"]),
        ]
    ),
    layer(
        "RPC",
        [
            module("TLS", ["ClusterModel", "COpenSSL", "CShims", nio]),
            module("RPCMessages", [protobuf]),
            module("Transport", ["ClusterModel", "WireFormat", "TLS", "RPCMessages", nio, protobuf]),
            module("ControlMessages", ["RPCMessages", protobuf]),
            module("AgentMessages", ["ControlMessages", protobuf]),
            module("Methods", ["ClusterModel", "TLS", "Transport", "ControlMessages", nio, protobuf]),
            module(
                "Joining",
                ["ClusterModel", "LinuxSystem", "TLS", "Transport", "ControlMessages", "Methods", protobuf]
            ),
        ]
    ),
    layer(
        "Runtime",
        shared: ["ClusterModel", "Waiting"],
        [
            module("ACME", ["LinuxSystem", "TLS"]),
            module("HTTPServer", ["TLS", http, lifecycle, nio]),
            module("Telemetry", [logging, metrics]),
            module(
                "Replication",
                ["JobModel", "ClusterState", "Raft", "Storage", "Transport", "Telemetry", logging, metrics]
            ),
            module(
                "SubsystemCore",
                [
                    "ClusterState", "Raft", "TLS", "ControlMessages", "AgentMessages", "Methods", "Replication",
                    lifecycle, logging,
                    protobuf,
                ]
            ),
            module(
                "Peers",
                [
                    "JobModel", "AgentConfiguration", "ClusterState", "Raft", "Storage", "TLS", "Transport",
                    "ControlMessages", "AgentMessages", "Methods", "Telemetry", "Replication", "SubsystemCore", metrics,
                    nio, protobuf,
                ]
            ),
        ]
    ),
    layer(
        "Subsystems",
        shared: [
            "ClusterModel", "JobModel", "ClusterState", "Raft", "AgentConfiguration", "LinuxSystem", "TLS", "Transport",
            "ControlMessages", "AgentMessages", "Methods", "Telemetry", "Replication", "SubsystemCore", "Peers",
            lifecycle, logging, metrics, nio, protobuf, "Waiting",
        ],
        [
            module("Gossip", ["WireFormat", "ResourceSamples", "SWIM"]),
            module("Secrets", ["Storage"]),
            module("Sites", ["Overlay"]),
            module("Network", ["WireFormat", "Overlay", "Storage", "Tunnels", "Sites"]),
            module("Copies", ["Checkpointing", "Placement", "ImageStore", "Secrets"]),
            module(
                "Jobs",
                [
                    "ResourceSamples", "QoS", "Checkpointing", "Queueing", "Placement", "Storage", "Tunnels",
                    "FileJournal", "Containers", "ImageStore", "BatchSystem", "GPU", "Copies",
                ]
            ),
            module("Cluster", ["Placement", "Digests", "Storage", "Gossip", "Secrets", "Jobs"]),
            module("Certificates", ["Digests"]),
            module("Users", ["YAML", "OpenID", "Certificates"]),
            module("Ports", ["Containers"]),
            module("Scaling", ["Placement", "Providers", "Jobs", "Certificates"]),
            module("Monitoring", ["HTTPServer", http]),
            module("Services", ["ServicePlanning", "Storage"]),
            module("Ingress", ["HAProxy", "Services"]),
            module("IngressAccess", ["HAProxy", "HTTPServer", "Ingress", http]),
            module("Records", ["Storage"]),
            module("Notifications", ["HTTPClient"]),
            module(
                "Files",
                ["AccessRules", "Placement", "Digests", "Containers", "HTTPClient", "Secrets", "Jobs", "Services"]
            ),
            module(
                "Datasets",
                [
                    "Checkpointing", "Digests", "DatasetFiles", "Storage", "Containers", "HTTPClient", "Secrets",
                    "Copies", "Jobs", "Records", "Notifications", "Files",
                ]
            ),
            module(
                "Control",
                [
                    "JobFile", "ResourceSamples", "Checkpointing", "Queueing", "Placement", "ServicePlanning", "SWIM",
                    "YAML", "Storage", "Containers", "ImageStore", "GPU", "Gossip", "Secrets", "Copies", "Jobs",
                    "Cluster", "Certificates", "Records",
                ]
            ),
            module("FeatureCore", ["Secrets", "Jobs", "Files", "Datasets", "Control"]),
        ]
    ),
    // A feature's rules and messages are modules of their own, because they are pure or clients need them.
    pureLayer(
        "Features",
        shared: ["ClusterModel", "JobModel", "ClusterState"],
        [
            module("DeliveryRules", path: "Sources/Features/Delivery/Rules"),
            module("CourseRules", path: "Sources/Features/Courses/Rules"),
        ]
    ),
    layer(
        "Features",
        shared: ["TLS", "ControlMessages", "Methods", protobuf],
        [
            module("FunctionMessages", path: "Sources/Features/Functions/Messages"),
            module("TriggerMessages", ["FunctionMessages"], path: "Sources/Features/Triggers/Messages"),
            module("CourseMessages", path: "Sources/Features/Courses/Messages"),
        ]
    ),
    layer(
        "Features",
        shared: [
            "ClusterModel", "JobModel", "ClusterState", "AgentConfiguration", "Waiting", "LinuxSystem", "Transport",
            "Replication", "SubsystemCore", "FeatureCore", lifecycle, logging,
        ],
        [
            module(
                "Builds",
                ["ResourceSamples", "DatasetFiles", "Recipes", "Containers", "Secrets", "Jobs", "Files", "Datasets"]
            ),
            module("Scans", ["ResourceSamples", "Jobs"]),
            module(
                "Functions",
                [
                    "FunctionPlanning", "Raft", "TLS", "ControlMessages", "FunctionMessages", "Methods", "Peers",
                    "Secrets", "Jobs",
                    "Files", "Control", protobuf,
                ]
            ),
            module(
                "Triggers",
                [
                    "AccessRules", "Placement", "Storage", "Containers", "HTTPClient", "ControlMessages",
                    "TriggerMessages", "Methods",
                    "Peers", "Secrets", "Jobs", "Files", "Functions", protobuf,
                ]
            ),
            module(
                "Delivery",
                ["Raft", "TLS", "ControlMessages", "DeliveryRules", "Methods", "Control", "Triggers", protobuf]
            ),
            module("Calls", ["ResourceSamples", "Containers", "Jobs", "Files"]),
            module("AWSOverflow", ["Placement", "Containers", "Jobs", "Calls"]),
            module("RemoteGPUs", ["JobFile", "YAML", "Containers", "Jobs", "Control"]),
            module(
                "Courses",
                [
                    "JobFile", "YAML", "Storage", "TLS", "ControlMessages", "CourseRules", "CourseMessages", "Methods",
                    "Peers", "Records", "Control",
                    protobuf,
                ]
            ),
            module("ACMEOrders", ["Raft", "TLS", "ACME", "Secrets", "Control"]),
        ]
    ),
    layer(
        "Assembly",
        [
            module(
                "Agent",
                [
                    "ClusterModel", "JobModel", "JobFile", "AgentConfiguration", "ResourceSamples", "ClusterState",
                    "QoS", "Placement", "Raft", "Waiting", "LinuxSystem", "YAML", "Storage", "Tunnels", "Containers",
                    "ImageStore", "HAProxy", "BatchSystem", "Providers", "GPU", "TLS", "Transport", "ControlMessages",
                    "Methods", "Joining", "ACME", "HTTPServer", "Telemetry", "Replication", "SubsystemCore", "Peers",
                    "Gossip", "Secrets", "Sites", "Network", "Copies", "Jobs", "Cluster", "Certificates", "Users",
                    "Ports", "Scaling", "Monitoring", "Services", "Ingress", "IngressAccess", "Records",
                    "Notifications", "Files", "Datasets", "Control", "FeatureCore", "AgentMessages",
                    lifecycle, logging, metrics, nio, protobuf, unixSignals,
                ]
            )
        ]
    ),
    layer(
        "Client",
        shared: ["ClusterModel"],
        [
            module("SlurmCLI", ["JobModel"]),
            module("ForeignJobs", ["JobModel", "JobFile", "ClusterFile", "SlurmCLI"]),
            module("MessageJSON", [protobuf]),
            module("WebMessages", ["FunctionMessages", protobuf]),
            module("Reports", ["JobModel", "ControlMessages", "CourseMessages", "Methods"]),
            module(
                "JobClient",
                [
                    "JobModel", "JobFile", "LinuxSystem", "Digests", "DatasetFiles", "YAML", "Recipes", "Transport",
                    "ControlMessages", "FunctionMessages", "Methods", "ForeignJobs", "Reports", protobuf,
                ]
            ),
            module(
                "ControlAPI",
                [
                    "LinuxSystem", "TLS", "Transport", "ControlMessages", "Methods", "Joining", "ForeignJobs",
                    "Reports", "JobClient", "Waiting", nio, protobuf,
                ]
            ),
            module(
                "LoginClient",
                ["OpenID", "TLS", "Transport", "ControlMessages", "Methods", "ControlAPI", nio, protobuf]
            ),
            module(
                "ClusterSetup",
                [
                    "ClusterFile", "Waiting", "LinuxSystem", "Digests", "HTTPClient", "Providers", "TLS",
                    "ControlMessages", protobuf,
                ]
            ),
            module(
                "WebAPI",
                [
                    "JobModel", "LinuxSystem", "Digests", "DatasetFiles", "HTTPClient", "TLS", "RPCMessages",
                    "Transport",
                    "ControlMessages", "FunctionMessages", "CourseMessages", "WebMessages", "Methods", "Joining",
                    "HTTPServer", "ForeignJobs", "Reports", "JobClient",
                    "ControlAPI", "LoginClient", "MessageJSON", "Waiting", http, nio, protobuf,
                ]
            ),
        ]
    ),
    layer(
        "Programs",
        [
            program("godwitd", ["ClusterModel", "AgentConfiguration", "FileJournal", "Agent", argumentParser]),
            program(
                "godwit",
                [
                    "ClusterModel", "JobModel", "JobFile", "LinuxSystem", "DatasetFiles", "YAML", "TLS", "Transport",
                    "ControlMessages",
                    "Methods", "Joining", "SlurmCLI", "ForeignJobs", "Reports", "JobClient", "ControlAPI",
                    "LoginClient", "ClusterFile", "ClusterSetup", "MessageJSON", "Waiting", "FunctionMessages",
                    "CourseMessages", argumentParser, nio,
                    protobuf,
                ]
            ),
            program(
                "godwit-web",
                [
                    "ClusterModel", "LinuxSystem", "TLS", "Transport", "ACME", "HTTPServer", "ControlAPI", "WebAPI",
                    argumentParser, nio,
                ]
            ),
            program("godwit-shim", ["CPOSIX", "CLinux"]),
            program("godwit-init"),
        ]
    ),
    layer(
        "Simulation",
        shared: ["ClusterModel"],
        [
            module(
                "ClusterSim",
                [
                    "WireFormat", "JobModel", "MachineRules", "ClusterState", "QoS", "Checkpointing", "Queueing",
                    "Elasticity", "Placement", "ServicePlanning", "FunctionPlanning", "SWIM", "Raft", "Overlay",
                ]
            ),
            program(
                "godwit-sim",
                [
                    "JobModel", "ClusterState", "QoS", "Queueing", "Placement", "LinuxSystem", "ClusterSim",
                    argumentParser,
                ]
            ),
        ]
    ),
    [
        program(
            "integration",
            [
                "ClusterModel", "ResourceSamples", "LinuxSystem", "HTTPClient", "Providers", "TLS", "Transport",
                "ControlMessages", "AgentMessages", "WebMessages", "Methods", "Joining", "ControlAPI", nio, protobuf,
                // Hollow workers run parts of the agent.
                "JobModel", "AgentConfiguration", "ClusterState", "QoS", "Raft", "Storage", "Containers", "ImageStore",
                "Telemetry", "Replication", "SubsystemCore", "Peers", "Gossip", "Copies", "Jobs", "Cluster", logging,
            ],
            path: "integration",
            data: [
                "benchmarks", "fixtures", "harness/python", "harness/sites", "scenarios/python", "stages", "test",
                "README.md",
            ]
        ),
        tests("ClusterModelTests", ["JobFile"]),
        tests("WireFormatTests", ["ClusterModel", "WireFormat"]),
        tests("QoSTests", ["QoS"]),
        tests("CheckpointingTests", ["Checkpointing"]),
        tests("ClusterStateTests", ["ClusterState"]),
        tests("QueueingTests", ["Queueing"]),
        tests("ElasticityTests", ["Elasticity"]),
        tests("PlacementTests", ["JobFile", "Placement", "YAML"]),
        tests("FunctionPlanningTests", ["FunctionPlanning"]),
        tests("ServicePlanningTests", ["ServicePlanning", "CourseRules"]),
        tests("SWIMTests", ["ClusterSim"]),
        tests("RaftTests", ["Raft"], data: ["Scripts"]),
        tests("ResourceSamplesTests", ["ResourceSamples"], data: ["Fixtures"]),
        tests("AgentConfigurationTests", ["AgentConfiguration"]),
        tests("LinuxSystemTests", ["LinuxSystem"]),
        tests("TLSTests", ["LinuxSystem", "TLS", nio]),
        tests("TransportTests", ["ControlAPI", nio, protobuf]),
        tests("StorageTests", ["JobModel", "Storage"]),
        tests("ContainersTests", ["Containers"], data: ["Recorded"]),
        tests("ImageStoreTests", ["ImageStore"]),
        tests("GPUTests", ["GPU"], data: ["Stub"]),
        tests("ProvidersTests", ["Providers"]),
        tests("NetworkTests", ["Network"]),
        tests("SitesTests", ["Sites", logging, nio, protobuf]),
        tests("AgentTestSupport", ["Agent", "ControlAPI", lifecycle, logging, nio, protobuf]),
        tests("RuntimeTests", ["AgentTestSupport", http, logging, metrics, nio, protobuf]),
        tests("JobsTests", ["AgentTestSupport", logging, nio]),
        tests("SubsystemsTests", ["AgentTestSupport", http, logging, nio, protobuf], data: ["Ignore"]),
        tests("ControlTests", ["AgentTestSupport", nio, protobuf]),
        tests(
            "FeaturesTests",
            [
                "DeliveryRules", "CourseRules", "Builds", "Scans", "AWSOverflow", "Courses", "ClusterStateTests",
                "PlacementTests",
            ]
        ),
        tests(
            "AgentTests",
            ["AgentTestSupport", "ClusterStateTests", http, logging, nio, protobuf],
            data: ["Stored", "StoredSchema.txt"]
        ),
        tests("ClusterSetupTests", ["YAML", "ClusterSetup", protobuf]),
        tests("WebAPITests", ["WebAPI", http, nio, protobuf]),
        tests(
            "GodwitTests",
            ["AgentConfiguration", "ControlAPI", "WebAPI", "godwitd", "godwit", argumentParser, http, protobuf],
            data: ["Golden"]
        ),
        tests(
            "ClusterSimTests",
            ["JobFile", "ServicePlanning", "FunctionPlanning", "YAML", "DeliveryRules", "ClusterSim"],
            data: ["Histories", "RecordedCluster.txt"]
        ),
        tests("IntegrationTests", ["integration"]),
    ],
]

let package = Package(
    name: "godwit",
    products: [
        .executable(name: "godwitd", targets: ["godwitd"]),
        .executable(name: "godwit", targets: ["godwit"]),
        .executable(name: "godwit-web", targets: ["godwit-web"]),
        .executable(name: "godwit-shim", targets: ["godwit-shim"]),
        .executable(name: "godwit-init", targets: ["godwit-init"]),
        .executable(name: "godwit-sim", targets: ["godwit-sim"]),
        .library(name: "ControlAPI", targets: ["ControlAPI"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        // Nothing here uses its traits. Their order changes from build to build, which recompiles all of it.
        .package(url: "https://github.com/apple/swift-protobuf", from: "1.39.0", traits: []),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
    ],
    targets: layers.flatMap(\.self)
)

// The agent has every feature, and a feature's folder holds its other modules.
let features = package.targets.filter { $0.path?.hasPrefix("Sources/Features/") == true }
package.targets.first { $0.name == "Agent" }?.dependencies += features.map { .byName(name: $0.name) }
for feature in features {
    feature.exclude = ["Rules", "Messages"].filter { part in
        features.contains { $0.path == "Sources/Features/\(feature.name)/\(part)" }
    }
}

// The benchmarks, on demand: a normal build fetches no peer that Godwit is only measured against.
if Context.environment["GODWIT_BENCHMARKS"] != nil {
    package.dependencies.append(.package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.0"))
    package.products.append(.executable(name: "godwit-bench", targets: ["godwit-bench"]))
    let benchmarks = program(
        "godwit-bench",
        [
            "JobModel", "ResourceSamples", "QoS", "Checkpointing", "CLZ4", "LinuxSystem", "Containers", "ImageStore",
            "TLS", "Transport", "ControlMessages", "Methods", "ControlAPI", "ClusterSim", argumentParser, nio, protobuf,
        ],
        path: "integration/benchmarks",
        data: ["peers", "workloads"]
    )
    benchmarks.dependencies += [
        .product(name: "NIOTLS", package: "swift-nio"), .product(name: "NIOSSL", package: "swift-nio-ssl"),
    ]
    package.targets.append(benchmarks)
}

// SwiftPM recompiles a module only when a direct dependency changes. Its code also relies on the memory layout of
// types from indirect ones, so an incremental build would keep stale objects.
var needs: [String: Set<String>] = [:]
for target in package.targets {
    let direct = Set(target.dependencies.compactMap { if case .byNameItem(let name, _) = $0 { name } else { nil } })
    let all = direct.reduce(direct) { $0.union(needs[$1] ?? []) }
    needs[target.name] = all
    target.dependencies += all.subtracting(direct).sorted().map { .target(name: $0) }
}

// Some targets with all that they need, on demand: a sanitizer need not build what it is not to look at.
if let names = Context.environment["GODWIT_TARGETS"] {
    var wanted: Set<String> = []
    for name in names.split(separator: " ").map(String.init) {
        guard let needed = needs[name] else { fatalError("no target \(name)") }
        wanted.formUnion(needed.union([name]))
    }
    package.targets.removeAll { !wanted.contains($0.name) }
    package.products.removeAll { !wanted.contains($0.name) }
}

// What protoc generates is not ours to make memory-safe by annotation; it has its own targets so that all else is.
func isGenerated(_ target: Target) -> Bool { target.name.hasSuffix("Messages") }

let shipped: Set = ["godwit", "godwitd", "godwit-web", "godwit-init", "godwit-shim"]

// Optimised in debug builds, with their assertions: without that, the simulations in the tests take several times as
// long as optimising these does. The quickstart simulates nothing, and turns it off.
let simulated: Set = ["ClusterSim", "ClusterState", "JobRules", "NodeRules", "QoS", "Raft", "SWIM"]
let optimisesSimulated = Context.environment["GODWIT_UNOPTIMISED"] == nil

// Optimised for size in release builds, because they wait for people or agents. Measured on two of them, that saves
// about an eighth of the compiler's time and of the code.
let cold: Set = ["godwit", "ForeignJobs", "SlurmCLI", "ClusterFile", "ClusterSetup", "LoginClient", "Reports"]

for target in package.targets where target.type != .system {
    target.swiftSettings =
        (target.swiftSettings ?? []) + [
            .enableUpcomingFeature("ExistentialAny"),
            .enableUpcomingFeature("InternalImportsByDefault"),
            .enableUpcomingFeature("MemberImportVisibility"),
            .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
            .enableUpcomingFeature("InferIsolatedConformances"),
            .enableUpcomingFeature("ImmutableWeakCaptures"),
            .treatAllWarnings(as: .error),
        ]
    if !isGenerated(target) {
        target.swiftSettings?.append(.strictMemorySafety())
    }
    if optimisesSimulated, simulated.contains(target.name) {
        target.swiftSettings?.append(.unsafeFlags(["-Osize", "-assert-config", "Debug"], .when(configuration: .debug)))
    }
    if cold.contains(target.name) {
        target.swiftSettings?.append(.unsafeFlags(["-Osize"], .when(configuration: .release)))
    }
    // Measured together with the removal of GRDB: 79 MB of programs instead of 131. No symbols are exported, and equal
    // functions are folded. `-znostart-stop-gc` is required: Swift's runtime finds its sections by their bounds.
    if shipped.contains(target.name) || target.name == "integration" {
        let loader = target.name == "godwit-init" ? ["--no-dynamic-linker"] : []
        let options = (["--no-export-dynamic", "--icf=safe", "-znostart-stop-gc"] + loader).flatMap {
            ["-Xlinker", $0]
        }
        target.linkerSettings =
            (target.linkerSettings ?? []) + [.unsafeFlags(["-use-ld=lld"] + options, .when(configuration: .release))]
    }
    // Required: it runs in every image, so it links no library. The linker is told through the Swift compiler.
    if target.name == "godwit-init" {
        target.cSettings = [
            .unsafeFlags([
                "-Os", "-ffreestanding", "-fno-builtin", "-fno-pic", "-fno-stack-protector", "-fno-sanitize=all",
            ])
        ]
        target.linkerSettings?.insert(
            .unsafeFlags([
                "-nostartfiles", "-static-stdlib", "-Xclang-linker", "-nostdlib", "-Xclang-linker", "-no-pie",
                "-Xlinker", "-static", "-Xlinker", "-s",
            ]),
            at: 0
        )
    }
    #if arch(x86_64)
    // As Embedded Swift the shim has 0.1 MB instead of 5.6, and starts in 1 ms instead of 3; tested on x86-64 only.
    // That needs `-wmo`, and the toolchain keeps the embedded library among the shared ones.
    if target.name == "godwit-shim" {
        target.swiftSettings? += [.enableExperimentalFeature("Embedded"), .unsafeFlags(["-wmo", "-no-static-stdlib"])]
        target.linkerSettings?.append(.unsafeFlags(["-no-static-stdlib"]))
    }
    #endif
}
