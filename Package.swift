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
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")
let signals = Target.Dependency.product(
    name: "UnixSignals", package: "swift-service-lifecycle")

func library(_ name: String, _ dependencies: [Target.Dependency], path: String? = nil) -> Target {
    .target(name: name, dependencies: dependencies, path: path, swiftSettings: strict)
}

func tests(
    _ name: String, _ dependencies: [Target.Dependency], exclude: [String] = []
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies, exclude: exclude, swiftSettings: strict)
}

func tool(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(
        name: name, dependencies: dependencies, path: "Tests/Tools/\(name)", swiftSettings: strict)
}

let package = Package(
    name: "posthouse",
    products: [.executable(name: "posthouse", targets: ["posthouse"])],
    // Versions are exact, so that a tag builds alike at any time. The code also uses internals of
    // swift-nio and swift-argument-parser, which any version may change.
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio", exact: "2.101.2"),
        .package(url: "https://github.com/apple/swift-collections.git", exact: "1.6.0"),
        .package(url: "https://github.com/apple/swift-log", exact: "1.16.2"),
        .package(url: "https://github.com/apple/swift-metrics", exact: "2.13.0"),
        .package(url: "https://github.com/apple/swift-argument-parser", exact: "1.8.2"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", exact: "2.13.0"),
        .package(
            url: "https://github.com/hummingbird-project/hummingbird", exact: "2.28.1", traits: []),
        .package(url: "https://github.com/LebJe/TOMLKit", exact: "0.6.0"),
    ],
    targets: [
        // C libraries: a module map and inline shims, each imported by one Swift target only.
        .systemLibrary(
            name: "COpenSSL", pkgConfig: "libssl libcrypto", providers: [.apt(["libssl-dev"])]),
        .systemLibrary(
            name: "CSQLite", pkgConfig: "sqlite3", providers: [.apt(["libsqlite3-dev"])]),
        .systemLibrary(name: "CLZ4", pkgConfig: "liblz4", providers: [.apt(["liblz4-dev"])]),
        .systemLibrary(name: "CZstd", pkgConfig: "libzstd", providers: [.apt(["libzstd-dev"])]),
        .systemLibrary(
            name: "CUnbound", pkgConfig: "libunbound", providers: [.apt(["libunbound-dev"])]),
        .systemLibrary(name: "CAres", pkgConfig: "libcares", providers: [.apt(["libc-ares-dev"])]),
        .systemLibrary(name: "CIDN2", pkgConfig: "libidn2", providers: [.apt(["libidn2-dev"])]),
        .systemLibrary(name: "CPSL", pkgConfig: "libpsl", providers: [.apt(["libpsl-dev"])]),
        .systemLibrary(name: "CMimalloc", providers: [.apt(["libmimalloc-dev"])]),
        .systemLibrary(name: "CMemoryFile"),
        .target(name: "CChecksum"),
        .target(name: "CLines"),
        .target(name: "CText", publicHeadersPath: "."),
        .target(name: "CRE2", publicHeadersPath: ".", linkerSettings: [.linkedLibrary("re2")]),

        // Pure machines and formats.
        library("Primitives", ["CChecksum", "CIDN2", "CText", "CZstd"]),
        library("MemoryFiles", ["CMemoryFile"]),
        library("Settings", ["Primitives", "MemoryFiles", "CRE2", toml]),
        library("SMTP", ["Primitives", "CLines", nio]),
        library("Milter", ["Primitives", "SMTP", nio]),
        library("Spool", ["Primitives", nio]),
        library("Raft", ["Primitives"]),
        library("Tables", ["Primitives"]),
        library("MailQueue", ["Primitives", "SMTP", "Spool", "Tables", deque]),
        library("AdminAPI", ["Primitives"]),
        .target(
            name: "Page", exclude: ["Files", "embed"], swiftSettings: strict,
            plugins: ["PagePlugin"]),
        .plugin(name: "PagePlugin", capability: .buildTool(), path: "Sources/PagePlugin"),
        library("Pace", ["Primitives", "MailQueue", "SMTP", "Settings"]),
        library("ReportReader", ["Primitives", "SMTP", "Pace", nio]),
        library("MailPolicy", ["Primitives", "MailQueue", "SMTP", "Settings", "Pace", nio]),
        library("Replication", ["Primitives", "Raft", "Spool", "MailQueue", "Pace", deque]),
        library("PeerProtocol", ["Primitives", "Raft", "Spool", "Replication", "NodeAPI", nio]),

        // Disk, sockets, C libraries.
        library(
            "Storage",
            ["Primitives", "Raft", "Spool", "Tables", "CSQLite", "CLZ4", deque]),
        library("History", ["Primitives", "SMTP", "MailQueue", "Storage", "AdminAPI"]),
        library("OpenSSL", ["Primitives", "MemoryFiles", "COpenSSL"]),
        library(
            "DKIM", ["Primitives", "Settings", "SMTP", "OpenSSL", "Tables", "MailQueue", "CPSL"]),
        library(
            "Marks",
            ["Primitives", "Settings", "OpenSSL", "Tables", "MailQueue", "DKIM", "SMTP", nio]),
        library("SES", ["Primitives", "SMTP", "AdminAPI", "OpenSSL", nio]),
        library(
            "Networking",
            [
                "Primitives", "MemoryFiles", "OpenSSL", "CAres", "CUnbound", deque, nio, nioPosix,
                nioHTTP1,
            ]),

        // The node, and what uses it.
        library(
            "NodeAPI",
            [
                "Primitives", "Settings", "SMTP", "MailQueue", "MailPolicy", "Networking",
                "OpenSSL", "Marks", nio, logging, metrics,
            ]),
        library(
            "Cluster",
            [
                "Primitives", "Tables", "Settings", "SMTP", "Raft", "Spool", "MailQueue", "Storage",
                "History", "Networking", "OpenSSL", "Pace", "MailPolicy", "NodeAPI", "Replication",
                "PeerProtocol", deque, "Marks", nio, logging, metrics,
            ]),
        library(
            "Admission",
            [
                "Primitives", "Settings", "SMTP", "Milter", "Networking", "MailPolicy", "NodeAPI",
                nio, logging, metrics,
            ]),
        library(
            "Operations",
            [
                "Primitives", "Tables", "Settings", "SMTP", "Raft", "Spool", "MailQueue", "Storage",
                "History", "Networking", "OpenSSL", "AdminAPI", "Pace", "MailPolicy", "NodeAPI",
                "Admission", "Replication", "PeerProtocol", "Cluster", "DKIM", "ReportReader",
                "Marks", nio,
                logging,
                metrics,
            ]),
        library(
            "Reception",
            [
                "Primitives", "Settings", "SMTP", "Milter", "Networking", "OpenSSL", "MailPolicy",
                "NodeAPI", "Admission", nio, logging, metrics,
            ]),
        library(
            "Delivery",
            [
                "Primitives", "Settings", "SMTP", "MailQueue", "Networking", "OpenSSL",
                "MailPolicy", "NodeAPI", "DKIM", "Pace", deque, "Marks", nio, logging, metrics,
            ]),
        library(
            "Admin",
            [
                "Primitives", "Tables", "Settings", "MailQueue", "Networking", "AdminAPI",
                "MailPolicy", "NodeAPI", "Cluster", "Operations", "Admission", "SMTP", "Page",
                "History", "OpenSSL", "SES", hummingbird, hummingbirdCore, "Marks", nio, nioHTTP1,
                logging,
                metrics,
                metricsCore,
            ]),
        library(
            "Console",
            [
                "Primitives", "Settings", "SMTP", "OpenSSL", "Networking", "AdminAPI", "DKIM",
                "Raft", "Spool", "MailQueue", "Storage", "MailPolicy", "PeerProtocol", "Operations",
                "Pace", "MemoryFiles", "NodeAPI", "Delivery", "ReportReader", arguments, nio,
                nioPosix,
            ]),
        library(
            "Demo", ["Primitives", "AdminAPI", "Networking", "Console", nio, nioPosix, nioHTTP1]),
        .executableTarget(
            name: "posthouse",
            dependencies: [
                "Primitives", "Settings", "SMTP", "Storage", "OpenSSL", "Networking", "MailPolicy",
                "NodeAPI", "Cluster", "Operations", "Admission", "Reception", "Delivery", "Admin",
                "AdminAPI", "Console", "Demo", "CMimalloc", arguments, signals, logging, metrics,
                nio, nioPosix,
            ],
            swiftSettings: strict),

        // What is not shipped.
        tests("PrimitivesTests", ["Primitives"]),
        tests("SettingsTests", ["Primitives", "Settings"]),
        tests("SMTPTests", ["Primitives", "SMTP", nio]),
        tests("MilterTests", ["Primitives", "SMTP", "Milter", nio]),
        tests(
            "PaceTests", ["Primitives", "MailQueue", "SMTP", "Settings", "Pace"],
            exclude: ["Replies"]),
        tests("ReportReaderTests", ["Primitives", "SMTP", "ReportReader", nio]),
        tests("MailPolicyTests", ["Primitives", "Settings", "SMTP", "MailPolicy", nio]),
        tests(
            "ReplicationTests",
            ["Primitives", "SMTP", "Raft", "Spool", "MailQueue", "Pace", "Replication"]),
        tests(
            "PeerProtocolTests",
            [
                "Primitives", "Raft", "Spool", "Replication", "NodeAPI", "PeerProtocol", "PeerFuzz",
                nio,
            ]),
        tests(
            "OperationsTests",
            [
                "Primitives", "Settings", "SMTP", "MailQueue", "History", "AdminAPI", "Pace",
                "NodeAPI", "Replication", "Cluster", "Operations", "Raft", "Spool", "Storage",
                "Tables", "MailPolicy", "Networking",
            ]),
        tests("SpoolTests", ["Primitives", "Spool", "Explorer"]),
        tests("RaftTests", ["Primitives", "Raft", "Explorer"]),
        tests("SimulatorTests", ["Primitives", "Raft", "Simulator", "Programs"]),
        tests("WorldTests", ["Programs"]),
        tests("TablesTests", ["Primitives", "Tables", "Storage", "Spool"]),
        tests(
            "MailQueueTests", ["Primitives", "SMTP", "Spool", "Tables", "MailQueue"],
            exclude: ["Frozen"]),
        tests("StorageTests", ["Primitives", "Raft", "Spool", "Storage"]),
        tests(
            "HistoryTests",
            ["Primitives", "SMTP", "Spool", "MailQueue", "Storage", "History", "AdminAPI"]),
        tests("SESTests", ["Primitives", "SMTP", "AdminAPI", "OpenSSL", "SES", nio]),
        tests("MarksTests", ["Primitives", "MailQueue", "Marks", nio]),
        tests("OpenSSLTests", ["Primitives", "OpenSSL"]),
        tests(
            "DKIMTests", ["Primitives", "Settings", "OpenSSL", "Tables", "MailQueue", "DKIM"],
            exclude: ["Vectors"]),
        tests(
            "NetworkingTests",
            [
                "Primitives", "OpenSSL", "Networking", "Programs", nio, nioPosix, nioEmbedded,
            ]),
        tests(
            "ClusterTests",
            [
                "Primitives", "Tables", "Settings", "SMTP", "Raft", "Spool", "MailQueue", "Storage",
                "OpenSSL", "Networking", "AdminAPI", "MailPolicy", "NodeAPI", "Admission",
                "Replication", "PeerProtocol", "Cluster", "Operations", logging, nio, nioPosix,
            ]),
        tests(
            "ReceptionTests",
            [
                "Primitives", "Settings", "SMTP", "OpenSSL", "Networking", "MailPolicy", "NodeAPI",
                "Admission", "Reception", nio, nioPosix, nioEmbedded,
            ]),
        tests(
            "DeliveryTests",
            [
                "Primitives", "Settings", "SMTP", "MailQueue", "OpenSSL", "Networking",
                "MailPolicy", "NodeAPI", "Replication", "Delivery", "Pace", nio, nioPosix,
                nioEmbedded,
            ]),
        tests("ConsoleTests", ["Primitives", "Settings", "AdminAPI", "Console", "Programs"]),
        tests("DemoTests", ["Primitives", "Settings", "Console", "Demo", nio, nioPosix]),
        tests(
            "AdminTests",
            [
                "Primitives", "Settings", "SMTP", "MailQueue", "AdminAPI", "MailPolicy", "NodeAPI",
                "Cluster", "Operations", "Admin", "Tables", logging, metricsCore, nio, nioPosix,
            ]),
        tests("ProcessTests", [], exclude: ["Stored", "Thresholds"]),
        tests("TidyTests", ["TidyRules"]),
        library("Simulator", ["Primitives", "Raft", deque], path: "Tests/Simulator"),
        .target(name: "CWorld", dependencies: ["COpenSSL"], path: "Tests/CWorld"),
        library(
            "World",
            [
                "Primitives", "Tables", "Settings", "SMTP", "MailQueue", "Storage", "OpenSSL",
                "Networking",
                "AdminAPI", "MailPolicy", "NodeAPI", "Replication", "PeerProtocol", "Cluster",
                "CSQLite", "CWorld", deque, heap, nio, logging,
            ],
            path: "Tests/World"),
        library(
            "PeerFuzz",
            ["Primitives", "Raft", "Spool", "NodeAPI", "Replication", "PeerProtocol", nio],
            path: "Tests/PeerFuzz"),
        library(
            "Explorer", ["Primitives", "Raft", "SMTP", "Spool", "MailQueue"],
            path: "Tests/Explorer"),
        library("Programs", [], path: "Tests/Programs"),
        library("TidyRules", [], path: "Tests/TidyRules"),
        tool("tidy", ["TidyRules"]),
        tool("queuebench", ["Primitives", "SMTP", "Spool", "MailQueue", "Storage"]),
        tool("tablebench", ["Primitives", "SMTP", "Spool", "Tables", "MailQueue", "Storage"]),
        tool("historybench", ["Primitives", "SMTP", "Spool", "MailQueue", "Storage", "History"]),
        tool("raftbench", ["Primitives", "Raft"]),
        tool("simulate", ["Primitives", "Raft", "Simulator"]),
        tool("simulate-node", ["Primitives", "World"]),
        tool("planted", []),
        tool("explore", ["Primitives", "Raft", "Explorer"]),
        tool("fuzz", ["Primitives", "Raft", "PeerFuzz"]),
    ]
)

/// The packages that others bring into the program. The program names a product of each, since
/// SwiftPM warns of a package that no target uses.
let indirect: [(name: String, version: Version, product: String)] = [
    ("swift-async-algorithms", "1.1.4", "AsyncAlgorithms"),
    ("swift-atomics", "1.3.0", "Atomics"),
    ("swift-distributed-tracing", "1.7.3", "Tracing"),
    ("swift-http-types", "1.8.0", "HTTPTypes"),
    ("swift-nio-extras", "1.35.2", "NIOExtras"),
    ("swift-service-context", "1.5.1", "ServiceContextModule"),
    ("swift-system", "1.8.1", "SystemPackage"),
]
for (name, version, product) in indirect {
    let url = "https://github.com/apple/\(name).git"
    package.dependencies.append(.package(url: url, exact: version))
    let program = package.targets.first { $0.name == "posthouse" }
    program?.dependencies.append(.product(name: product, package: name))
}
