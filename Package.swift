// swift-tools-version: 6.3
import PackageDescription

// The house in one screen. Read from the top: a target may use only what stands above it, and only what it names.
// `Tests/TidyTests` checks from the sources that this is so, and that the pure targets stay pure.

let argumentParser = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let http = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let lifecycle = Target.Dependency.product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let metrics = Target.Dependency.product(name: "Metrics", package: "swift-metrics")
let nio = Target.Dependency.product(name: "NIO", package: "swift-nio")
let protobuf = Target.Dependency.product(name: "SwiftProtobuf", package: "swift-protobuf")
let unixSignals = Target.Dependency.product(name: "UnixSignals", package: "swift-service-lifecycle")

let package = Package(
    name: "godwit",
    products: [
        .executable(name: "godwitd", targets: ["godwitd"]),
        .executable(name: "godwit", targets: ["godwit"]),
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
        // Nothing here uses its traits, and their order changes from build to build, for which all of it was compiled
        // again.
        .package(url: "https://github.com/apple/swift-protobuf", from: "1.39.0", traits: []),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
    ],
    targets: [
        // MARK: Vocabulary (pure)
        .target(name: "ClusterModel"),
        .target(name: "WireFormat"),

        // MARK: Protocols and policies (pure)
        .target(name: "QoS", dependencies: ["ClusterModel"]),
        .target(name: "Checkpointing", dependencies: ["ClusterModel"]),
        .target(name: "StateCore", dependencies: ["ClusterModel"]),
        .target(name: "TrustRules", dependencies: ["ClusterModel", "StateCore"]),
        .target(name: "AccessRules", dependencies: ["ClusterModel", "StateCore"]),
        .target(name: "NodeRules", dependencies: ["ClusterModel", "StateCore"]),
        .target(name: "NetworkRules", dependencies: ["ClusterModel", "StateCore"]),
        .target(name: "SiteRules", dependencies: ["ClusterModel", "StateCore"]),
        .target(name: "ShareRules", dependencies: ["ClusterModel", "StateCore"]),
        .target(name: "MachineRules", dependencies: ["ClusterModel", "StateCore"]),
        .target(
            name: "JobRules",
            dependencies: ["ClusterModel", "StateCore", "AccessRules", "NodeRules", "ShareRules"]
        ),
        .target(
            name: "ClusterState",
            dependencies: [
                "ClusterModel", "StateCore", "TrustRules", "AccessRules", "NodeRules", "SiteRules", "JobRules",
                "ShareRules", "MachineRules", "NetworkRules",
            ]
        ),
        .target(name: "Queueing", dependencies: ["ClusterModel"]),
        .target(name: "Elasticity", dependencies: ["ClusterModel", "MachineRules", "Queueing"]),
        .target(name: "Placement", dependencies: ["ClusterModel", "QoS", "Queueing", "Elasticity", "ClusterState"]),
        .target(name: "SWIM", dependencies: ["ClusterModel", "WireFormat"]),
        .target(name: "Raft", dependencies: ["ClusterModel", "WireFormat"]),
        .target(name: "Overlay", dependencies: ["ClusterModel", "WireFormat"]),
        .target(name: "ResourceSamples", dependencies: ["ClusterModel"]),
        .target(name: "AgentConfiguration", dependencies: ["ClusterModel"]),
        .target(name: "ForeignJobs", dependencies: ["ClusterModel"]),

        // MARK: System: the only code that touches the kernel or a C library
        .systemLibrary(name: "COpenSSL", pkgConfig: "openssl", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(name: "CLZ4", pkgConfig: "liblz4", providers: [.apt(["liblz4-dev"])]),
        .systemLibrary(name: "CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
        .systemLibrary(name: "CYAML", pkgConfig: "yaml-0.1", providers: [.apt(["libyaml-dev"])]),
        .systemLibrary(name: "CPOSIX"),
        .target(name: "CLinux"),
        .target(name: "CNVML"),
        .target(name: "CCurl"),
        .target(name: "CExpat"),
        .target(name: "CShims", dependencies: ["COpenSSL"]),
        .target(name: "LinuxSystem", dependencies: ["CLinux", "ResourceSamples", "ClusterModel"]),
        .target(name: "Digests", dependencies: ["COpenSSL", "LinuxSystem"]),
        .target(name: "YAML", dependencies: ["CYAML", "ClusterModel"]),
        .target(name: "TLS", dependencies: ["COpenSSL", "CShims", "ClusterModel", nio]),
        .target(name: "ControlMessages", dependencies: [protobuf]),
        .target(
            name: "Transport",
            dependencies: ["TLS", "WireFormat", "ClusterModel", "ControlMessages", nio, protobuf]
        ),
        .target(name: "Storage", dependencies: ["CLZ4", "CSQLite", "ClusterModel"]),
        .target(
            name: "Containers",
            dependencies: ["LinuxSystem", "AccessRules", "Checkpointing", "ClusterModel", "ResourceSamples", "YAML"]
        ),
        .target(
            name: "ImageStore",
            dependencies: ["CLZ4", "COpenSSL", "Checkpointing", "ClusterModel", "Digests", "LinuxSystem"]
        ),
        .target(name: "Tunnels", dependencies: ["ClusterModel", "LinuxSystem", "Overlay"]),
        .target(name: "Providers", dependencies: ["CCurl", "CExpat", "ClusterModel", "LinuxSystem"]),
        .target(name: "GPU", dependencies: ["CNVML", "LinuxSystem", "ResourceSamples", "ClusterModel"]),

        // MARK: What capabilities are made of
        .target(name: "Methods", dependencies: ["TLS", "ControlMessages", "Transport", nio, protobuf]),
        .target(name: "Telemetry", dependencies: ["ClusterModel", http, lifecycle, logging, metrics, nio]),
        .target(
            name: "Replication",
            dependencies: [
                "ClusterModel", "ClusterState", "Raft", "Transport", "Storage", "Telemetry", logging, metrics,
            ]
        ),
        .target(
            name: "SubsystemCore",
            dependencies: ["ClusterModel", "ClusterState", "Raft", "TLS", "Methods", "Replication", lifecycle, logging]
        ),
        .target(
            name: "Peers",
            dependencies: [
                "ClusterModel", "ClusterState", "Raft", "AgentConfiguration", "TLS", "ControlMessages", "Transport",
                "Storage", "Containers", "Methods", "Telemetry", "Replication", "SubsystemCore", metrics, nio, protobuf,
            ]
        ),

        // MARK: Capabilities
        .target(
            name: "Gossip",
            dependencies: [
                "ClusterModel", "WireFormat", "ClusterState", "SWIM", "ResourceSamples", "AgentConfiguration", "TLS",
                "ControlMessages", "Transport", "Methods", "Telemetry", "Replication", "SubsystemCore", "Peers",
                lifecycle, logging, metrics, nio, protobuf,
            ]
        ),
        .target(
            name: "Secrets",
            dependencies: [
                "ClusterModel", "ClusterState", "Raft", "LinuxSystem", "TLS", "ControlMessages", "Transport", "Storage",
                "Methods", "Replication", "SubsystemCore", "Peers", lifecycle, logging, protobuf,
            ]
        ),
        .target(
            name: "Sites",
            dependencies: [
                "ClusterModel", "ClusterState", "Raft", "Overlay", "AgentConfiguration", "LinuxSystem", "TLS",
                "ControlMessages", "Transport", "Methods", "Replication", "SubsystemCore", "Peers", logging, nio,
                protobuf,
            ]
        ),
        .target(
            name: "Network",
            dependencies: [
                "ClusterModel", "ClusterState", "LinuxSystem", "TLS", "ControlMessages", "Transport", "Tunnels",
                "Methods", "Replication", "SubsystemCore", "Peers", "WireFormat", "Overlay", "AgentConfiguration",
                "Sites", lifecycle, logging, protobuf,
            ]
        ),
        .target(
            name: "Copies",
            dependencies: [
                "ClusterModel", "Checkpointing", "ClusterState", "Placement", "LinuxSystem", "ControlMessages",
                "Transport", "ImageStore", "Methods", "Telemetry", "Replication", "SubsystemCore", "Peers", "Secrets",
                lifecycle,
                logging, metrics, protobuf,
            ]
        ),
        .target(
            name: "Jobs",
            dependencies: [
                "ClusterModel", "QoS", "Checkpointing", "ClusterState", "Placement", "Queueing", "Raft",
                "ResourceSamples",
                "AgentConfiguration", "LinuxSystem", "ControlMessages", "Transport", "Storage", "Containers",
                "ImageStore", "GPU", "Methods", "Telemetry", "Replication", "SubsystemCore", "Peers", "Copies",
                lifecycle, logging, metrics, protobuf,
            ]
        ),
        .target(
            name: "Cluster",
            dependencies: [
                "ClusterModel", "ClusterState", "Placement", "Raft", "AgentConfiguration", "LinuxSystem", "TLS",
                "ControlMessages", "Transport", "Containers", "Methods", "Replication", "SubsystemCore", "Peers",
                "Gossip", "Secrets", "Jobs", lifecycle, logging,
            ]
        ),
        .target(
            name: "Certificates",
            dependencies: [
                "ClusterModel", "ClusterState", "TLS", "ControlMessages", "Transport", "Methods", "Telemetry",
                "Raft", "AgentConfiguration", "Replication", "SubsystemCore", "Peers", lifecycle, logging,
                metrics, nio, protobuf,
            ]
        ),
        .target(
            name: "Ports",
            dependencies: [
                "ClusterModel", "ClusterState", "LinuxSystem", "TLS", "ControlMessages", "Transport", "Containers",
                "Methods", "Replication", "SubsystemCore", "Peers", nio, protobuf,
            ]
        ),
        .target(
            name: "Scaling",
            dependencies: [
                "ClusterModel", "ClusterState", "Placement", "Raft", "AgentConfiguration", "LinuxSystem", "TLS",
                "ControlMessages", "Transport", "Providers", "Methods", "Replication", "SubsystemCore", "Peers", "Jobs",
                lifecycle, logging, nio, protobuf,
            ]
        ),
        .target(
            name: "Notifications",
            dependencies: [
                "ClusterModel", "ClusterState", "LinuxSystem", "Providers", "Replication", "SubsystemCore", lifecycle,
            ]
        ),
        .target(
            name: "Files",
            dependencies: [
                "ClusterModel", "ClusterState", "Placement", "Raft", "LinuxSystem", "Digests", "TLS", "ControlMessages",
                "Transport", "Containers", "Providers", "Methods", "Replication", "SubsystemCore", "Peers", "Secrets",
                "Jobs", lifecycle, logging, protobuf,
            ]
        ),
        .target(
            name: "Control",
            dependencies: [
                "ClusterModel", "Checkpointing", "ClusterState", "Placement", "Queueing", "SWIM", "Raft",
                "ResourceSamples",
                "LinuxSystem", "TLS", "ControlMessages", "Transport", "Storage", "ImageStore", "GPU", "Methods",
                "Telemetry", "Replication", "SubsystemCore", "Peers", "Gossip", "Secrets", "Copies", "Jobs", "Cluster",
                "Certificates", "YAML", lifecycle, logging, metrics, nio, protobuf,
            ]
        ),

        // MARK: Agent and client
        .target(
            name: "Agent",
            dependencies: [
                "ClusterModel", "QoS", "ClusterState", "Placement", "Raft", "ResourceSamples", "AgentConfiguration",
                "LinuxSystem", "TLS", "Transport", "Storage", "Containers", "ImageStore", "GPU", "Telemetry",
                "Replication", "SubsystemCore", "Peers", "Gossip", "Secrets", "Copies", "Jobs", "Cluster",
                "Certificates", "Sites", "Tunnels", "Network", "Providers", "Scaling",
                "Ports", "Notifications", "Files", "Control", "YAML", lifecycle, logging, metrics, nio, unixSignals,
            ]
        ),
        .target(
            name: "ControlAPI",
            dependencies: ["ClusterModel", "TLS", "ControlMessages", "Transport", "Methods", nio, protobuf]
        ),

        // MARK: Programs
        .executableTarget(
            name: "godwitd",
            dependencies: ["ClusterModel", "AgentConfiguration", "Agent", argumentParser]
        ),
        .executableTarget(
            name: "godwit",
            dependencies: [
                "ControlAPI", "ControlMessages", "Methods", "ClusterModel", "ForeignJobs", "LinuxSystem", "Digests",
                "TLS",
                "Transport", "YAML", nio, protobuf, argumentParser,
            ]
        ),
        .executableTarget(name: "godwit-shim", dependencies: ["CLinux", "CPOSIX"]),
        // Without any library, so that it runs in every image; the linker is told through the Swift compiler.
        .executableTarget(
            name: "godwit-init",
            cSettings: [
                .unsafeFlags([
                    "-Os", "-ffreestanding", "-fno-builtin", "-fno-pic", "-fno-stack-protector", "-fno-sanitize=all",
                ])
            ],
            linkerSettings: [
                .unsafeFlags([
                    "-nostartfiles", "-static-stdlib", "-Xclang-linker", "-nostdlib", "-Xclang-linker", "-no-pie",
                    "-Xlinker", "-static", "-Xlinker", "-s",
                ])
            ]
        ),

        // MARK: Verification
        .target(
            name: "ClusterSim",
            dependencies: [
                "ClusterModel", "Checkpointing", "ClusterState", "Placement", "QoS", "Queueing", "Elasticity", "Raft",
                "SWIM", "WireFormat", "Overlay", "MachineRules",
            ]
        ),
        .executableTarget(
            name: "godwit-sim",
            dependencies: [
                "ClusterState", "Placement", "Queueing", "ClusterSim", "ClusterModel", "QoS", "LinuxSystem",
                argumentParser,
            ]
        ),
        .executableTarget(
            name: "integration",
            dependencies: [
                "ControlAPI", "ControlMessages", "Methods", "ClusterModel", "Transport", "TLS", "LinuxSystem",
                "ResourceSamples", "Providers", nio, protobuf,
            ],
            path: "integration",
            exclude: [
                "Benchmarks", "workloads", "LateTasks", "ThreadSanitizer", "late-tasks", "library", "providers",
                "machines", "sites", "slurm", "test", "traces",
                "README.md",
            ]
        ),
        .testTarget(name: "ClusterModelTests", dependencies: ["ClusterModel"]),
        .testTarget(name: "WireFormatTests", dependencies: ["WireFormat", "ClusterModel"]),
        .testTarget(name: "QoSTests", dependencies: ["QoS", "ClusterModel"]),
        .testTarget(name: "CheckpointingTests", dependencies: ["Checkpointing", "ClusterModel"]),
        .testTarget(
            name: "ClusterStateTests",
            dependencies: ["ClusterState", "ClusterModel"],
            exclude: ["Stored"]
        ),
        .testTarget(name: "QueueingTests", dependencies: ["Queueing", "ClusterModel"]),
        .testTarget(name: "ElasticityTests", dependencies: ["Elasticity", "MachineRules", "Queueing", "ClusterModel"]),
        .testTarget(
            name: "PlacementTests",
            dependencies: ["Placement", "Queueing", "QoS", "ClusterState", "ClusterModel"]
        ),
        .testTarget(name: "SWIMTests", dependencies: ["ClusterSim", "SWIM", "ClusterModel", "WireFormat"]),
        .testTarget(
            name: "RaftTests",
            dependencies: ["Raft", "ClusterModel", "WireFormat"],
            exclude: ["Scripts"]
        ),
        .testTarget(
            name: "ResourceSamplesTests",
            dependencies: ["ResourceSamples", "ClusterModel"],
            exclude: ["Fixtures"]
        ),
        .testTarget(name: "AgentConfigurationTests", dependencies: ["AgentConfiguration", "ClusterModel"]),
        .testTarget(
            name: "LinuxSystemTests",
            dependencies: ["LinuxSystem", "ResourceSamples", "ClusterModel"]
        ),
        .testTarget(name: "TLSTests", dependencies: ["TLS", "ClusterModel", "LinuxSystem", nio]),
        .testTarget(
            name: "TransportTests",
            dependencies: [
                "Transport", "ControlAPI", "ControlMessages", "Methods", "TLS", "WireFormat", "ClusterModel", nio,
                protobuf,
            ]
        ),
        .testTarget(name: "StorageTests", dependencies: ["Storage", "ClusterModel", "CSQLite"]),
        .testTarget(
            name: "ContainersTests",
            dependencies: [
                "Containers", "AccessRules", "LinuxSystem", "ResourceSamples", "Checkpointing", "ClusterModel",
            ],
            exclude: ["Recorded"]
        ),
        .testTarget(name: "ImageStoreTests", dependencies: ["ImageStore", "Checkpointing", "ClusterModel"]),
        .testTarget(
            name: "GPUTests",
            dependencies: ["GPU", "LinuxSystem", "ResourceSamples", "ClusterModel"],
            exclude: ["Stub"]
        ),
        .testTarget(name: "ProvidersTests", dependencies: ["Providers", "ClusterModel", "LinuxSystem"]),
        .testTarget(
            name: "NetworkTests",
            dependencies: ["Network", "Tunnels", "Overlay", "LinuxSystem", "ClusterModel"]
        ),
        .testTarget(
            name: "SitesTests",
            dependencies: [
                "Sites", "Overlay", "ClusterModel", "ClusterState", "Raft", "AgentConfiguration", "TLS",
                "ControlMessages", "Transport", "Methods", "Peers", logging, nio, protobuf,
            ]
        ),
        .testTarget(
            name: "AgentTests",
            dependencies: [
                "ClusterModel", "QoS", "Checkpointing", "ClusterState", "Placement", "SWIM", "Raft", "ResourceSamples",
                "AgentConfiguration", "LinuxSystem", "TLS", "ControlMessages", "Transport", "Storage", "Containers",
                "ImageStore", "GPU", "Methods", "Telemetry", "Replication", "SubsystemCore", "Peers", "Gossip",
                "Secrets", "Copies",
                "Jobs", "Cluster", "Certificates", "Ports", "Tunnels", "Network", "Providers", "Scaling", "Control",
                "Notifications", "Files", "Digests", "Agent", "ControlAPI", "YAML", "COpenSSL",
                lifecycle,
                logging,
                metrics, nio,
                protobuf,
            ]
        ),
        .testTarget(
            name: "GodwitTests",
            dependencies: [
                "YAML", "godwit", "godwitd", "Methods", "AgentConfiguration", "ClusterModel", "ControlMessages",
                "ForeignJobs", "Transport", "LinuxSystem",
                protobuf,
                argumentParser,
            ],
            exclude: ["Golden"]
        ),
        .testTarget(
            name: "ClusterSimTests",
            dependencies: ["ClusterSim", "ClusterModel", "QoS", "Queueing", "Elasticity", "Raft", "Overlay"],
            exclude: ["Histories", "RecordedCluster.txt"]
        ),
        .testTarget(name: "IntegrationTests", dependencies: ["integration", "Transport"]),
    ]
)

// The benchmarks, on demand: a normal build fetches no peer that Godwit is only measured against.
if Context.environment["GODWIT_BENCHMARKS"] != nil {
    package.dependencies.append(.package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.0"))
    package.products.append(.executable(name: "godwit-bench", targets: ["godwit-bench"]))
    package.targets.append(
        .executableTarget(
            name: "godwit-bench",
            dependencies: [
                "CLZ4", "Checkpointing", "ClusterModel", "ClusterSim", "Containers", "ControlAPI", "ControlMessages",
                "Methods",
                "ImageStore", "LinuxSystem", "QoS", "ResourceSamples", "TLS", "Transport",
                argumentParser, nio, protobuf, .product(name: "NIOTLS", package: "swift-nio"),
                .product(name: "NIOSSL", package: "swift-nio-ssl"),
            ],
            path: "integration/Benchmarks",
            exclude: ["workloads"]
        )
    )
}

// Some targets with all that they need, on demand: a sanitizer need not build what it is not to look at.
if let names = Context.environment["GODWIT_TARGETS"] {
    var wanted: Set<String> = []
    var open = names.split(separator: " ").map(String.init)
    while let name = open.popLast() {
        guard wanted.insert(name).inserted else { continue }
        guard let target = package.targets.first(where: { $0.name == name }) else { fatalError("no target \(name)") }
        open += target.dependencies.compactMap { if case .byNameItem(let name, _) = $0 { name } else { nil } }
    }
    package.targets.removeAll { !wanted.contains($0.name) }
    package.products.removeAll { !wanted.contains($0.name) }
}

// What protoc generates is not ours to make memory-safe by annotation; it is a target of its own so that all else is.
let generated: Set = ["ControlMessages"]

let shipped: Set = ["godwit", "godwitd", "godwit-init", "godwit-shim"]

// These mostly wait for others. Optimised for size, they are compiled sooner.
let waiting: Set = [
    "godwit", "Agent", "AgentConfiguration", "Certificates", "Cluster", "Containers", "Files", "ForeignJobs", "Network",
    "Notifications", "Providers", "Scaling", "Secrets", "Tunnels",
]

// Tests simulate whole clusters with these, for longer than it takes to optimise them; their assertions stay. Each one
// more lengthens the quickstart, which shares the tests' build.
let simulated: Set = ["ClusterSim", "ClusterState", "JobRules", "NodeRules", "QoS", "Raft", "SWIM"]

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
    if !generated.contains(target.name) {
        target.swiftSettings?.append(.strictMemorySafety())
    } else {
        // It checks an access for each field of each message; debug builds still do.
        target.swiftSettings?.append(.unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release)))
    }
    if simulated.contains(target.name) {
        target.swiftSettings?.append(.unsafeFlags(["-Osize", "-assert-config", "Debug"], .when(configuration: .debug)))
    }
    // No table of symbols that nobody looks up, and equal functions once: a smaller file that starts sooner.
    // Swift's runtime finds its sections by their bounds, so those stay.
    if shipped.contains(target.name) {
        let loader = target.name == "godwit-init" ? ["--no-dynamic-linker"] : []
        let options = (["--no-export-dynamic", "--icf=safe", "-znostart-stop-gc"] + loader).flatMap {
            ["-Xlinker", $0]
        }
        target.linkerSettings =
            (target.linkerSettings ?? []) + [.unsafeFlags(["-use-ld=lld"] + options, .when(configuration: .release))]
    }
    #if arch(x86_64)
    // Only where that was tried. The toolchain keeps the embedded library among the shared ones.
    if target.name == "godwit-shim" {
        target.swiftSettings? += [.enableExperimentalFeature("Embedded"), .unsafeFlags(["-wmo", "-no-static-stdlib"])]
        target.linkerSettings?.append(.unsafeFlags(["-no-static-stdlib"]))
    }
    #endif
    if waiting.contains(target.name) {
        target.swiftSettings?.append(.unsafeFlags(["-Osize"], .when(configuration: .release)))
    }
}
