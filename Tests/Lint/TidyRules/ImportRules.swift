// ImportRules.swift - the targets, what each may import, and what the pure ones must not say.
//
// See       Docs/Internals/Architecture.md, which says why.

/// One target of `Sources`.
package struct TargetRules: Sendable {
    /// The modules that its files may import.
    package let imports: Set<String>
    /// Pure: no clock, dice, log, task, file, socket or promise.
    package let isPure: Bool

    package init(_ imports: Set<String>, isPure: Bool = false) {
        self.imports = imports
        self.isPure = isPure
    }
}

package enum ImportRules {
    /// A target without a line here is a finding: who adds a room says what it may import.
    package static let rooms: [String: TargetRules] = [
        "Primitives": TargetRules(["CChecksum", "CIDN2", "CText", "CZstd"], isPure: true),
        "MemoryFiles": TargetRules(["CMemoryFile", "Glibc", "Synchronization"]),
        "Settings": TargetRules(["Primitives", "MemoryFiles", "CRE2", "TOMLKit", "Glibc"]),
        "SMTP": TargetRules(["Primitives", "CLines", "NIOCore.ByteBuffer"], isPure: true),
        "Milter": TargetRules(["Primitives", "SMTP", "NIOCore.ByteBuffer"], isPure: true),
        "Spool": TargetRules(["Primitives", "NIOCore.ByteBuffer"], isPure: true),
        "Raft": TargetRules(["Primitives"], isPure: true),
        "Tables": TargetRules(["Primitives"], isPure: true),
        "MailQueue": TargetRules(
            ["Primitives", "SMTP", "Spool", "Tables", "DequeModule"], isPure: true),
        "API": TargetRules(["Primitives"], isPure: true),
        "Page": TargetRules([], isPure: true),
        "WebConsolePlugin": TargetRules(["Foundation", "PackagePlugin"], isPure: false),
        "Pace": TargetRules(["Primitives", "MailQueue", "SMTP", "Settings"], isPure: true),
        "ReportReader": TargetRules(
            ["Primitives", "SMTP", "Pace", "NIOCore.ByteBuffer"], isPure: true),
        "MailPolicy": TargetRules(
            ["Primitives", "MailQueue", "SMTP", "Settings", "Pace", "NIOCore.ByteBuffer"],
            isPure: true),
        "Replication": TargetRules(
            ["Primitives", "Raft", "Spool", "MailQueue", "Pace", "DequeModule"], isPure: true),
        "PeerProtocol": TargetRules(
            [
                "Primitives", "Raft", "Spool", "Replication", "NIOCore.ByteBuffer",
                "NodeAPI.ServiceFault", "NodeAPI.SignInNote", "NodeAPI.SourceUse",
                "NodeAPI.NodeNotice",
            ], isPure: true),
        "Storage": TargetRules([
            "Primitives", "Raft", "Spool", "MailQueue", "CSQLite", "CLZ4", "DequeModule", "Glibc",
            "Synchronization", "Tables",
        ]),
        "History": TargetRules(["Primitives", "SMTP", "MailQueue", "Storage", "API", "Glibc"]),
        "OpenSSL": TargetRules([
            "Primitives", "MemoryFiles", "COpenSSL", "Glibc", "Synchronization",
        ]),
        "SES": TargetRules([
            "Primitives", "SMTP", "API", "OpenSSL", "NIOCore.ByteBuffer", "Synchronization",
        ]),
        "DKIM": TargetRules([
            "Primitives", "Settings", "SMTP", "OpenSSL", "Tables", "MailQueue", "Glibc", "CPSL",
        ]),
        "Marks": TargetRules([
            "Primitives", "Settings", "SMTP", "OpenSSL", "Tables", "MailQueue", "DKIM", "NIOCore",
        ]),
        "Networking": TargetRules([
            "Primitives", "OpenSSL", "DequeModule", "NIOCore", "NIOPosix", "CAres", "CUnbound",
            "NIOHTTP1", "Glibc", "Synchronization", "MemoryFiles",
        ]),
        "NodeAPI": TargetRules([
            "Primitives", "Marks", "SMTP", "MailQueue", "MailPolicy", "Networking", "OpenSSL",
            "NIOCore",
            "Logging", "Metrics", "Settings",
        ]),
        "Cluster": TargetRules([
            "Primitives", "Marks", "Tables", "Settings", "SMTP", "Raft", "Spool", "MailQueue",
            "Storage",
            "Networking", "OpenSSL", "DequeModule", "NIOCore", "Logging", "Metrics",
            "Synchronization", "History", "Pace", "MailPolicy", "NodeAPI", "Replication",
            "PeerProtocol",
        ]),
        "Admission": TargetRules([
            "Primitives", "Settings", "SMTP", "Milter", "Networking", "MailPolicy", "NodeAPI",
            "NIOCore", "Logging", "Metrics", "Synchronization",
        ]),
        "Operations": TargetRules([
            "Primitives", "Marks", "Tables", "Settings", "SMTP", "Raft", "Spool", "MailQueue",
            "Storage",
            "History", "Networking", "OpenSSL", "API", "Pace", "MailPolicy", "NodeAPI",
            "Admission", "Replication", "PeerProtocol", "Cluster", "NIOCore", "Logging", "Metrics",
            "Synchronization", "DKIM", "ReportReader",
        ]),
        "Reception": TargetRules([
            "Primitives", "Settings", "SMTP", "Milter", "Networking", "OpenSSL", "MailPolicy",
            "NodeAPI", "Admission", "NIOCore", "Logging", "Metrics", "Synchronization",
        ]),
        "Delivery": TargetRules([
            "Primitives", "Marks", "Settings", "SMTP", "MailQueue", "Networking", "OpenSSL",
            "MailPolicy",
            "NodeAPI", "DKIM", "DequeModule", "NIOCore", "Logging", "Metrics", "Synchronization",
            "Pace",
        ]),
        "Admin": TargetRules([
            "Primitives", "Marks", "Tables", "Settings", "MailQueue", "Networking", "API",
            "MailPolicy",
            "NodeAPI", "Admission", "Cluster", "Operations", "Hummingbird", "HummingbirdCore",
            "HTTPTypes", "NIOCore", "NIOHTTP1", "Logging", "Metrics", "CoreMetrics", "Glibc",
            "Synchronization", "SMTP", "Page", "History", "OpenSSL", "SES",
        ]),
        "Console": TargetRules([
            "Primitives", "Settings", "SMTP", "OpenSSL", "Networking", "API", "ArgumentParser",
            "DKIM", "Raft", "Spool", "MailQueue", "Storage", "MailPolicy", "PeerProtocol",
            "Operations", "NIOCore", "NIOPosix", "Glibc", "Synchronization", "Pace", "MemoryFiles",
            "NodeAPI", "Delivery", "ReportReader",
        ]),
        "Demo": TargetRules([
            "Primitives", "Settings", "OpenSSL", "API", "Networking", "Console", "NIOCore",
            "NIOPosix", "NIOHTTP1", "Glibc", "Synchronization",
        ]),
        "posthouse": TargetRules([
            "Primitives", "Settings", "SMTP", "Spool", "MailQueue", "Storage", "OpenSSL",
            "Networking", "MailPolicy", "NodeAPI", "Admission", "Cluster", "Operations",
            "Reception", "Delivery", "Admin", "API", "Console", "Demo", "ArgumentParser",
            "ServiceLifecycle", "UnixSignals", "Logging", "Metrics", "NIOCore", "NIOPosix", "Glibc",
            "Synchronization", "CMimalloc",
        ]),
        // A module map and static inline shims; no Swift.
        "COpenSSL": TargetRules([]), "CSQLite": TargetRules([]), "CLZ4": TargetRules([]),
        "CUnbound": TargetRules([]), "CMimalloc": TargetRules([]), "CMemoryFile": TargetRules([]),
        "CText": TargetRules([]),
        "CAres": TargetRules([]), "CZstd": TargetRules([]), "CChecksum": TargetRules([]),
        "CLines": TargetRules([]), "CIDN2": TargetRules([]), "CRE2": TargetRules([]),
        "CPSL": TargetRules([]),
    ]

    /// Parts of a driver that are pure all the same, with what they may import.
    package static let pureFolders: [String: Set<String>] = [
        "Networking/Proxy": ["Primitives"]
    ]

    /// The C modules; one Swift target imports each.
    package static let cModules: Set<String> = [
        "COpenSSL", "CSQLite", "CLZ4", "CUnbound", "CAres", "CZstd", "CChecksum", "CMimalloc",
        "CText",
        "CLines", "CIDN2", "CRE2", "CPSL",
    ]

    /// Words that a pure target does not say, with what it says instead.
    package static let pureBans: [String: String] = [
        "Date": "take an Instant or a WallTime as a parameter",
        "ContinuousClock": "take `now: Instant` as a parameter",
        "SuspendingClock": "take `now: Instant` as a parameter",
        "Task": "return an action; a driver carries it out",
        "async": "return an action; a driver carries it out",
        "await": "return an action; a driver carries it out",
        "actor": "a machine has one owner; a driver confines it",
        "SystemRandomNumberGenerator": "take `inout Generator`",
        "UUID": "draw bytes from the Generator that you are given",
        "hashValue": "it differs from process to process; use StableHash",
        "Hasher": "it differs from process to process; use StableHash",
        "ObjectIdentifier": "it differs from run to run; use an id of ours",
        "print": "return an action; a driver logs",
        "Logger": "return an action; a driver logs",
        "Foundation": "use the standard library and Primitives",
        "Dispatch": "return an action; a driver has the threads",
        "DispatchQueue": "return an action; a driver has the threads",
        "Thread": "return an action; a driver has the threads",
        "EventLoop": "return an action; a driver has the loop",
        "EventLoopFuture": "return an action; a driver has the loop",
        "EventLoopPromise": "return an action; a driver has the loop",
        "Channel": "return an action; a driver has the socket",
        "Continuation": "return an action; a driver waits",
        "CheckedContinuation": "return an action; a driver waits",
        "UnsafeContinuation": "return an action; a driver waits",
        "Mutex": "a machine has one owner and needs no lock",
        "Atomic": "a machine has one owner and needs no atomics",
    ]

    /// Calls that draw from the system's dice unless they are handed a generator.
    package static let dice: Set<String> = ["random", "randomElement", "shuffle", "shuffled"]

    /// What stands at the top of the repository.
    package static let topLevel: Set<String> = [
        ".ci", ".github", ".gitignore", ".swift-format", ".swift-version", "Config", "Deploy",
        "Docs", "LICENSE", "Package.resolved", "Package.swift", "README.md", "Sources", "Tests",
    ]

    /// Made by git and by the build; never part of the repository.
    package static func isIgnoredAtTop(_ name: String) -> Bool {
        name == ".git" || name == ".swiftpm" || name.hasPrefix(".build") || name.hasSuffix(".swp")
    }
}

package enum Limits {
    package static let functionLines = 70
    package static let fileLines = 500
    package static let lineColumns = 100
    /// Entries in `Tests/Lint/tidy-exceptions.txt`. Lower it when one goes; never raise it.
    package static let exceptions = 0
}
