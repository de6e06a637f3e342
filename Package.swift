// swift-tools-version: 6.2
import PackageDescription

/// Every Swift target is compiled with the same strictness: Swift 6 mode, explicit `any`, imports
/// internal unless said otherwise, members only from modules that the file itself imports. Warnings
/// are errors where it is tested, not where it is installed, perhaps by a newer compiler.
let strict: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .treatAllWarnings(as: .error, .when(configuration: .debug)),
]

let nio = Target.Dependency.product(name: "NIOCore", package: "swift-nio")
let nioPosix = Target.Dependency.product(name: "NIOPosix", package: "swift-nio")
let nioHTTP1 = Target.Dependency.product(name: "NIOHTTP1", package: "swift-nio")
let nioExtras = Target.Dependency.product(name: "NIOExtras", package: "swift-nio-extras")
let nioEmbedded = Target.Dependency.product(name: "NIOEmbedded", package: "swift-nio")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let metrics = Target.Dependency.product(name: "Metrics", package: "swift-metrics")
let metricsCore = Target.Dependency.product(name: "CoreMetrics", package: "swift-metrics")
let deque = Target.Dependency.product(name: "DequeModule", package: "swift-collections")
let heap = Target.Dependency.product(name: "HeapModule", package: "swift-collections")
let toml = Target.Dependency.product(name: "TOMLKit", package: "TOMLKit")
let hummingbird = Target.Dependency.product(name: "Hummingbird", package: "hummingbird")
let hummingbirdCore = Target.Dependency.product(
    name: "HummingbirdCore", package: "hummingbird")
let httpTypes = Target.Dependency.product(name: "HTTPTypes", package: "swift-http-types")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let signals = Target.Dependency.product(
    name: "UnixSignals", package: "swift-service-lifecycle")

/// Deploy/build sets this: it optimizes everything, and chooses how to link.
let isProduction = Context.environment["POSTHOUSE_PRODUCTION"] == "1"

/// How a release build compiles a target. Docs/Internals/Architecture.md#the-build has the reasons.
enum Optimization {
    case speed
    /// For code that no message passes through.
    case off
}

func compiling(_ optimization: Optimization) -> [SwiftSetting] {
    guard !isProduction else { return strict }
    // The tests link the very modules that the program has.
    var flags = ["-enable-testing"]
    if optimization == .off { flags += ["-Onone", "-no-emit-module-separately-wmo"] }
    return strict + [.unsafeFlags(flags, .when(configuration: .release))]
}

let fastLinker = LinkerSetting.unsafeFlags(["-use-ld=lld"])
/// In a static link, lld would bring in all of Foundation, and 40 MB with it.
let debugLinker = LinkerSetting.unsafeFlags(["-use-ld=lld"], .when(configuration: .debug))

/// The program runs where no Swift is installed. `--static-swift-stdlib` would apply to the tests
/// too, and Swift Testing has no static library.
let staticRuntime = LinkerSetting.unsafeFlags(
    [
        "-static-stdlib", "-l_FoundationCShims", "-l_FoundationCollections", "-lCoreFoundation",
        "-l_FoundationICU", "-Xlinker", "--no-export-dynamic",
    ], .when(configuration: .release))

/// A target has the name of its folder.
func name(_ folder: String) -> String { String(folder.split(separator: "/").last ?? "") }

func library(
    _ folder: String, optimization: Optimization = .speed, _ imports: [Target.Dependency]
) -> Target {
    .target(
        name: name(folder), dependencies: imports, path: "Sources/\(folder)",
        swiftSettings: compiling(optimization))
}

/// A library for tests and tools.
func support(_ folder: String, _ imports: [Target.Dependency]) -> Target {
    .target(
        name: name(folder), dependencies: imports, path: "Tests/\(folder)",
        swiftSettings: compiling(.speed))
}

func tests(
    _ folder: String, _ imports: [Target.Dependency], exclude: [String] = []
) -> Target {
    .testTarget(
        name: name(folder), dependencies: imports + ["TestSupport"], path: "Tests/\(folder)",
        exclude: exclude, swiftSettings: compiling(.off), linkerSettings: [fastLinker])
}

func tool(_ folder: String, _ imports: [Target.Dependency]) -> Target {
    .executableTarget(
        name: name(folder), dependencies: imports, path: "Tests/\(folder)", swiftSettings: strict,
        linkerSettings: [fastLinker])
}

let package = Package(
    name: "posthouse",
    products: [.executable(name: "posthouse", targets: ["posthouse"])],
    // Versions are exact, so that a tag builds alike at any time. The code also uses internals of
    // swift-nio and swift-argument-parser, which any version may change.
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio", exact: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-extras.git", exact: "1.35.2"),
        .package(url: "https://github.com/apple/swift-collections.git", exact: "1.6.0"),
        .package(url: "https://github.com/apple/swift-http-types.git", exact: "1.8.0"),
        .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
        .package(url: "https://github.com/apple/swift-metrics", exact: "2.13.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", exact: "2.13.0"),
        .package(
            url: "https://github.com/hummingbird-project/hummingbird", exact: "2.28.1", traits: []),
        .package(url: "https://github.com/LebJe/TOMLKit", exact: "0.6.0"),
    ],
    targets: [
        // System: C libraries, as a module map and inline shims, each with one importer.
        .systemLibrary(
            name: "COpenSSL", path: "Sources/System/COpenSSL", pkgConfig: "libssl libcrypto",
            providers: [.apt(["libssl-dev"])]),
        .systemLibrary(
            name: "CSQLite", path: "Sources/System/CSQLite", pkgConfig: "sqlite3",
            providers: [.apt(["libsqlite3-dev"])]),
        .systemLibrary(
            name: "CLZ4", path: "Sources/System/CLZ4", pkgConfig: "liblz4",
            providers: [.apt(["liblz4-dev"])]),
        .systemLibrary(
            name: "CZstd", path: "Sources/System/CZstd", pkgConfig: "libzstd",
            providers: [.apt(["libzstd-dev"])]),
        // libunbound.pc requires the headers of libevent, which Debian does not install with it.
        .systemLibrary(name: "CUnbound", path: "Sources/System/CUnbound"),
        .systemLibrary(
            name: "CAres", path: "Sources/System/CAres", pkgConfig: "libcares",
            providers: [.apt(["libc-ares-dev"])]),
        .systemLibrary(
            name: "CIDN2", path: "Sources/System/CIDN2", pkgConfig: "libidn2",
            providers: [.apt(["libidn2-dev"])]),
        .systemLibrary(
            name: "CPSL", path: "Sources/System/CPSL", pkgConfig: "libpsl",
            providers: [.apt(["libpsl-dev"])]),
        .systemLibrary(
            name: "CCrypt", path: "Sources/System/CCrypt", providers: [.apt(["libcrypt-dev"])]),
        .systemLibrary(
            name: "CMimalloc", path: "Sources/System/CMimalloc",
            providers: [.apt(["libmimalloc-dev"])]),
        .systemLibrary(name: "CMemoryFile", path: "Sources/System/CMemoryFile"),
        .target(name: "CChecksum", path: "Sources/System/CChecksum"),
        .target(
            name: "CDispatchGuard", path: "Sources/System/CDispatchGuard", publicHeadersPath: ".",
            linkerSettings: [.unsafeFlags(["-Xlinker", "--wrap=open"])]),
        .target(name: "CLines", path: "Sources/System/CLines"),
        .target(name: "CText", path: "Sources/System/CText", publicHeadersPath: "."),
        .target(
            name: "CRE2", path: "Sources/System/CRE2", publicHeadersPath: ".",
            linkerSettings: [.linkedLibrary("re2")]),

        // Base: values, settings, cryptography and sockets.
        library("Base/Primitives", ["CChecksum", "CIDN2", "CText", "CZstd"]),
        library("Base/MemoryFiles", ["CMemoryFile"]),
        library("Base/Settings", ["Primitives", "MemoryFiles", "CRE2", toml]),
        library(
            "Base/SettingsFiles", ["Primitives", "MemoryFiles", "OpenSSL", "Settings"]),
        library("Base/OpenSSL", ["Primitives", "MemoryFiles", "COpenSSL", "CCrypt"]),
        library(
            "Base/Networking",
            [
                "Primitives", "MemoryFiles", "OpenSSL", "CAres", "CUnbound", deque, nio, nioPosix,
                nioHTTP1, nioExtras,
            ]),

        // Mail: the protocols and rules of mail.
        library("Mail/SMTP", ["Primitives", "CLines", nio]),
        library("Mail/Milter", ["Primitives", "SMTP", nio]),
        library("Mail/Throttle", ["Primitives", "QueueModel", "Charges", "SMTP", "Settings"]),
        library("Mail/ReportReader", ["Primitives", "SMTP", "Throttle", nio]),
        library(
            "Mail/MailPolicy", ["Primitives", "QueueModel", "SMTP", "Settings", "Throttle", nio]),
        library(
            "Mail/DKIM",
            ["Primitives", "Settings", "SMTP", "OpenSSL", "Tables", "QueueModel", "CPSL"]),
        library(
            "Mail/DNSPlanning", optimization: .off, ["Primitives", "Settings", "OpenSSL", "DKIM"]),
        library(
            "Mail/Feedback",
            ["Primitives", "Settings", "OpenSSL", "Tables", "QueueModel", "DKIM", "SMTP", nio]),

        // State: the replicated state, as pure machines.
        library("State/Spool", ["Primitives"]),
        library("State/Raft", ["Primitives"]),
        library("State/Tables", ["Primitives"]),
        library("State/QueueModel", ["Primitives", "Settings", "SMTP", "Spool", "Tables", deque]),
        library("State/Charges", ["Primitives", "SMTP", "Tables", "QueueModel"]),
        library(
            "State/MailQueue",
            ["Primitives", "Settings", "QueueModel", "Charges", "SMTP", "Spool", "Tables", deque]),
        library(
            "State/Replication",
            ["Primitives", "Raft", "Spool", "QueueModel", "MailQueue", "Throttle", deque]),
        library(
            "State/PeerProtocol", ["Primitives", "Raft", "Spool", "Replication", "NodeAPI", nio]),

        // Node: disk and peers.
        library(
            "Node/Storage",
            ["Primitives", "Raft", "Spool", "Tables", "CSQLite", "CLZ4", deque]),
        library("Node/History", ["Primitives", "SMTP", "QueueModel", "Storage", "API"]),
        library(
            "Node/NodeAPI",
            [
                "Primitives", "Settings", "SMTP", "QueueModel", "Charges", "MailPolicy",
                "Networking", "Feedback", nio, logging,
            ]),
        library(
            "Node/Cluster",
            [
                "Primitives", "Tables", "Settings", "SMTP", "Raft", "Spool", "QueueModel",
                "Charges", "MailQueue", "Storage", "History", "Networking", "OpenSSL", "Throttle",
                "MailPolicy", "NodeAPI", "Replication", "API", "PeerProtocol", deque, "Feedback",
                nio, logging, metrics,
            ]),

        // Relay: mail in and mail out.
        library(
            "Relay/Admission",
            [
                "Primitives", "Settings", "SMTP", "Milter", "Networking", "MailPolicy", "NodeAPI",
                "Feedback", "OpenSSL", nio, logging, metrics,
            ]),
        library(
            "Relay/Reception",
            [
                "Primitives", "Settings", "SMTP", "Milter", "Networking", "OpenSSL", "MailPolicy",
                "NodeAPI", "Admission", nio, logging, metrics,
            ]),
        library(
            "Relay/Delivery",
            [
                "Primitives", "Settings", "SMTP", "QueueModel", "Charges", "Networking", "OpenSSL",
                "MailPolicy", "NodeAPI", "DKIM", "Throttle", deque, "Feedback", nio, logging,
                metrics,
            ]),

        // Control: the HTTP API and the services behind it.
        library("Control/API", ["Primitives", "Settings"]),
        .target(
            name: "WebConsole", path: "Sources/Control/WebConsole", exclude: ["Files", "embed"],
            swiftSettings: strict,
            plugins: ["WebConsolePlugin"]),
        .plugin(
            name: "WebConsolePlugin", capability: .buildTool(),
            path: "Sources/Control/WebConsolePlugin"),
        library("Control/SES", ["Primitives", "SMTP", "API", "OpenSSL", nio]),
        library(
            "Control/Directories",
            [
                "Primitives", "Settings", "SMTP", "Tables", "QueueModel", "MailQueue", "API",
                "MailPolicy", "OpenSSL", "Networking", "NodeAPI", "Cluster", nio,
            ]),
        library(
            "Control/HTTPServer",
            [
                "Primitives", "Settings", "QueueModel", "API", "MailPolicy", "Networking",
                "Cluster", "NodeAPI", "Directories", "WebConsole", httpTypes, hummingbird,
                hummingbirdCore, nio, nioHTTP1, logging, metrics, metricsCore,
            ]),
        library(
            "Control/Tenants",
            [
                "Primitives", "Settings", "SMTP", "Raft", "Tables", "QueueModel", "MailQueue",
                "API", "ReportReader", "MailPolicy", "History", "OpenSSL", "Feedback", "SES",
                "Networking", "NodeAPI", "Cluster", "Admission", "Directories", "HTTPServer",
                httpTypes, hummingbird, hummingbirdCore, nio, logging, metrics,
            ]),
        library(
            "Control/Management", optimization: .off,
            [
                "Primitives", "API", "Cluster", "DKIM", "Directories", "Feedback",
                "HTTPServer", "History", "QueueModel", "MailQueue", "Networking",
                "OpenSSL", "Raft", "ReportReader", "SMTP", "Settings", "Tables", "Tenants", logging,
                nio, "NodeAPI",
            ]),
        library(
            "Control/Operations", optimization: .off,
            [
                "Primitives", "Settings", "SMTP", "Spool", "Raft", "Tables", "QueueModel",
                "Charges", "MailQueue", "API", "Throttle", "MailPolicy", "Replication",
                "PeerProtocol", "Storage", "History", "OpenSSL", "Networking", "NodeAPI", "Cluster",
                "Directories", "HTTPServer", "Admission", "SettingsFiles", httpTypes, hummingbird,
                hummingbirdCore, nio, logging, metrics,
            ]),
        library(
            "Control/ControlPlane",
            [
                "Primitives", "Settings", "QueueModel", "Cluster", "Admission", "Directories",
                "HTTPServer", "Tenants", "Operations", "Management",
            ]),

        // Programs: the commands. CLI imports nothing of Node or Relay.
        library("Programs/CommandIO", ["Primitives"]),
        library(
            "Programs/Sendmail",
            ["CommandIO", "Networking", "OpenSSL", "Primitives", "SMTP", "Settings", nio]),
        library(
            "Programs/SuppressionImport",
            ["API", "CommandIO", "QueueModel", "Primitives", "SMTP", "Settings"]),
        library(
            "Programs/PostfixImport", optimization: .off,
            ["CommandIO", "Throttle", "Primitives", "Settings"]),
        library(
            "Programs/CLI", optimization: .off,
            [
                "API", "CommandIO", "DKIM", "QueueModel", "MemoryFiles", "Networking", "OpenSSL",
                "PostfixImport", "Primitives", "ReportReader", "SMTP", "Sendmail", "Settings",
                "SuppressionImport", "SettingsFiles", arguments, nio, nioPosix,
            ]),
        library(
            "Programs/NodeCommands", optimization: .off,
            [
                "API", "CLI", "CommandIO", "DKIM", "Delivery", "MailPolicy", "QueueModel",
                "MailQueue", "Networking", "NodeAPI", "OpenSSL", "Operations", "Throttle",
                "PeerProtocol", "Primitives", "Raft", "ReportReader", "SMTP", "Sendmail",
                "Settings", "Spool", "Storage", "Tenants", "DNSPlanning", "Management",
                "SettingsFiles", "Charges", "Directories", arguments, nio, nioPosix,
            ]),
        library(
            "Programs/Demo", optimization: .off,
            [
                "API", "CommandIO", "Networking", "NodeCommands", "Primitives", nio, nioHTTP1,
                nioPosix,
            ]),
        .executableTarget(
            name: "posthouse",
            dependencies: [
                "Primitives", "Settings", "SMTP", "Storage", "OpenSSL", "Networking", "MailPolicy",
                "NodeAPI", "Cluster", "Operations", "Admission", "Reception", "Delivery",
                "HTTPServer", "Tenants", "ControlPlane", "API", "CommandIO", "Sendmail", "CLI",
                "NodeCommands", "Demo", "CDispatchGuard", "CMimalloc", "Management",
                "SettingsFiles", arguments, signals, logging, metrics, nio, nioPosix,
            ],
            path: "Sources/Programs/posthouse", swiftSettings: strict,
            linkerSettings: isProduction ? [] : [debugLinker, staticRuntime]),

        // What is not shipped.
        tests("Unit/PrimitivesTests", ["Primitives"]),
        tests("Unit/SettingsTests", ["Primitives", "Settings", "SettingsFiles"]),
        tests("Unit/SMTPTests", ["Primitives", "SMTP", nio]),
        tests("Unit/MilterTests", ["Primitives", "SMTP", "Milter", nio]),
        tests(
            "Unit/ThrottleTests",
            [
                "Primitives", "Tables", "QueueModel", "Charges", "MailQueue", "SMTP", "Settings",
                "Throttle",
            ],
            exclude: ["Replies"]),
        tests("Unit/ReportReaderTests", ["Primitives", "SMTP", "ReportReader", nio]),
        tests(
            "Unit/MailPolicyTests",
            ["Primitives", "QueueModel", "Settings", "SMTP", "MailPolicy", nio]),
        tests(
            "Unit/ReplicationTests",
            [
                "Primitives", "SMTP", "Raft", "Spool", "QueueModel", "MailQueue", "Throttle",
                "Replication",
            ]),
        tests(
            "Unit/PeerProtocolTests",
            [
                "Primitives", "Raft", "Spool", "Replication", "NodeAPI", "PeerProtocol", "PeerFuzz",
                "QueueModel", nio,
            ]),
        tests(
            "Unit/OperationsTests",
            [
                "Primitives", "TableSamples", "Settings", "SMTP", "Spool", "Raft", "Tables",
                "QueueModel",
                "Charges", "MailQueue", "API", "Throttle", "MailPolicy", "Replication", "Storage",
                "Networking", "NodeAPI", "Cluster", "OpenSSL", "Operations", "SettingsFiles",
            ]),
        tests("Unit/SpoolTests", ["Primitives", "Spool", "Explorer"]),
        tests("Unit/RaftTests", ["Primitives", "Raft", "Explorer"]),
        tests("Simulation/RaftSimulatorTests", ["Primitives", "Raft", "RaftSimulator"]),
        tests("Simulation/NodeSimulatorTests", []),
        tests("Unit/TablesTests", ["Primitives", "Tables", "Storage", "Spool"]),
        tests(
            "Unit/MailQueueTests",
            [
                "Primitives", "Settings", "TableSamples", "SMTP", "Spool", "Tables", "QueueModel",
                "Charges",
                "MailQueue",
            ],
            exclude: ["Frozen"]),
        tests("Unit/StorageTests", ["Primitives", "Raft", "Spool", "Storage"]),
        tests(
            "Unit/HistoryTests",
            [
                "Primitives", "SMTP", "Spool", "Tables", "QueueModel", "MailQueue", "Storage",
                "History", "API",
            ]),
        tests("Unit/SESTests", ["Primitives", "SMTP", "API", "OpenSSL", "SES", nio]),
        tests("Unit/FeedbackTests", ["Primitives", "QueueModel", "Feedback", nio]),
        tests("Unit/OpenSSLTests", ["Primitives", "OpenSSL"]),
        tests(
            "Unit/DKIMTests",
            [
                "Primitives", "TableSamples", "OpenSSL", "Tables", "QueueModel", "DKIM",
                "DNSPlanning", "Settings",
            ],
            exclude: ["Vectors"]),
        tests(
            "Unit/NetworkingTests",
            [
                "Primitives", "OpenSSL", "Networking", nio, nioPosix, nioEmbedded,
            ]),
        tests(
            "Unit/ClusterTests",
            [
                "Primitives", "Settings", "SMTP", "Spool", "Raft", "Tables", "QueueModel",
                "Charges", "MailQueue", "API", "MailPolicy", "Replication", "PeerProtocol",
                "Storage", "OpenSSL", "Networking", "NodeAPI", "Cluster", "Admission", "Tenants",
                "Operations", "ControlPlane", nio, nioPosix, nioEmbedded, logging,
            ]),
        tests(
            "Unit/ReceptionTests",
            [
                "Primitives", "Settings", "SMTP", "OpenSSL", "Networking", "MailPolicy", "NodeAPI",
                "Admission", "Reception", logging, nio, nioPosix, nioEmbedded,
            ]),
        tests(
            "Unit/DeliveryTests",
            [
                "Primitives", "Settings", "SMTP", "QueueModel", "Charges", "OpenSSL", "Networking",
                "MailPolicy", "NodeAPI", "Replication", "Delivery", "Throttle", "DKIM", logging,
                nio, nioPosix, nioEmbedded,
            ]),
        tests(
            "Unit/CLITests",
            [
                "API", "CLI", "CommandIO", "NodeCommands", "Primitives", "Settings",
                "SettingsFiles", arguments,
            ]),
        tests("Unit/DemoTests", ["Primitives", "Settings", "CommandIO", "Demo", nio, nioPosix]),
        tests(
            "Unit/HTTPServerTests",
            ["Primitives", "Settings", "QueueModel", "API", "HTTPServer", metricsCore]),
        tests(
            "Unit/TenantsTests",
            [
                "Primitives", "Settings", "Tables", "QueueModel", "API", "History", "Networking",
                "Cluster", "Tenants", "Management",
            ]),
        tests(
            "Unit/ControlPlaneTests",
            [
                "Primitives", "Settings", "SMTP", "Tables", "QueueModel", "MailQueue", "API",
                "MailPolicy", "NodeAPI", "Cluster", "Directories", "HTTPServer", "Tenants",
                "Operations", "ControlPlane", "Management", "OpenSSL", hummingbird, hummingbirdCore,
                nio,
                nioPosix, logging,
            ]),
        .testTarget(
            name: "ProcessTests", dependencies: ["TestSupport"], path: "Tests/Process",
            exclude: ["Preloads", "Stored", "Thresholds"], swiftSettings: compiling(.off)),
        tests("Lint/TidyTests", ["TidyRules"]),
        support("Simulation/RaftSimulator", ["Primitives", "Raft", deque]),
        .target(
            name: "CNodeSimulator", dependencies: ["COpenSSL"],
            path: "Tests/Simulation/CNodeSimulator"),
        support(
            "Simulation/NodeSimulator",
            [
                "Primitives", "TableSamples", "Tables", "Settings", "SMTP", "QueueModel", "Charges",
                "MailQueue",
                "Storage", "OpenSSL", "Networking", "API", "MailPolicy", "NodeAPI", "Replication",
                "PeerProtocol", "Cluster", "Throttle", "CSQLite", "CNodeSimulator", deque, heap,
                "Raft", "Spool", "Delivery", "DKIM", nio, logging,
            ]),
        support(
            "Simulation/PeerFuzz",
            ["Primitives", "Raft", "Spool", "NodeAPI", "Replication", "PeerProtocol", nio]),
        support(
            "Simulation/Explorer",
            ["Primitives", "Raft", "SMTP", "Spool", "QueueModel", "MailQueue"]),
        support("Unit/TestSupport", []),
        support(
            "Unit/TableSamples",
            ["Primitives", "Settings", "Charges", "QueueModel", "SMTP", "Spool", "Tables"]),
        support("Lint/TidyRules", []),
        tool("Lint/tidy", ["TidyRules"]),
        tool("Simulation/simulate", ["Primitives", "Raft", "RaftSimulator"]),
        tool("Simulation/simulate-node", ["Primitives", "NodeSimulator"]),
        tool("Simulation/explore", ["Primitives", "Raft", "Explorer"]),
        tool("Simulation/fuzz", ["Primitives", "Raft", "PeerFuzz"]),
    ]
)

// The usual build leaves the benchmark programs out.
if Context.environment["POSTHOUSE_BENCHMARKS"] == "1" {
    package.targets += [
        tool(
            "Benchmarks/queuebench",
            ["Primitives", "SMTP", "Spool", "QueueModel", "MailQueue", "Storage"]),
        tool(
            "Benchmarks/tablebench",
            [
                "Primitives", "TableSamples", "SMTP", "Spool", "Tables", "QueueModel", "MailQueue",
                "Storage",
            ]),
        tool(
            "Benchmarks/historybench",
            ["Primitives", "SMTP", "Spool", "QueueModel", "MailQueue", "Storage", "History", "API"]),
        tool("Benchmarks/raftbench", ["Primitives", "Raft"]),
    ]
}

// SwiftPM links all test targets into one program. Deploy/swift names those that a run needs.
if let wanted = Context.environment["POSTHOUSE_TEST_TARGETS"]?.split(separator: " ") {
    package.targets.removeAll { $0.isTest && !wanted.contains($0.name[...]) }
}

/// The packages that others bring into the program. The program names a product of each, since
/// SwiftPM warns of a package that no target uses.
let indirect: [(name: String, version: Version, product: String)] = [
    ("swift-async-algorithms", "1.1.4", "AsyncAlgorithms"),
    ("swift-atomics", "1.3.0", "Atomics"),
    ("swift-distributed-tracing", "1.7.3", "Tracing"),
    ("swift-service-context", "1.5.1", "ServiceContextModule"),
    ("swift-system", "1.8.1", "SystemPackage"),
]
for (name, version, product) in indirect {
    let url = "https://github.com/apple/\(name).git"
    package.dependencies.append(.package(url: url, exact: version))
    let program = package.targets.first { $0.name == "posthouse" }
    program?.dependencies.append(.product(name: product, package: name))
}
